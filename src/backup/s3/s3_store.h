// An ObjectStore in a bucket of an S3-compatible service. Blocking; one thread at a time, except for abort().
// Source: the services' documentation of PutObject, GetObject, ListObjectsV2, multipart uploads and conditional writes.
//
// A small file is one PUT. A larger one is a multipart upload, and appears when the service has assembled the parts. Both send
// `If-None-Match: *`, so that the service refuses an existing key. A writer that is killed leaves an invisible, incomplete
// upload; remove_unfinished() aborts those that are a day old.
#pragma once

#include <memory>

#include "backup/object_store.h"
#include "backup/s3/s3_settings.h"

namespace backup {

// Checks the configuration but makes no request, so a member starts while the service is down.
base::Result<std::unique_ptr<ObjectStore>> open_bucket(const S3Settings& settings, const Variable& variable,
                                                       const BucketBuffers& buffers);

}  // namespace backup
