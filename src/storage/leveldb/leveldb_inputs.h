// What is changed about LevelDB's merges; the .cc says what and why.
#pragma once

namespace storage::leveldb_inputs {

// After so many merges a new manifest begins.
void set_merges_of_manifest_for_test(int merges);

// Whether merges that this thread begins take no more tables than they must. For LevelDB's own.
void merge_little(bool yes);

}  // namespace storage::leveldb_inputs
