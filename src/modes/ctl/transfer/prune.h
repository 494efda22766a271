// `import --prune`: makes a prefix equal to a file. It is a restore whose old state is the file.
#pragma once

#include <functional>
#include <string>

#include "client/undo/guarded_writer.h"
#include "modes/ctl/session.h"

namespace ctl {

struct PruneOptions {
  std::string prefix;
  bool includes_leased = false;
  client::WriteOptions write;
};

using VisitPair = std::function<base::Status(mvccpb::KeyValue)>;
// `read_file` visits the pairs of the file; it has ended before anything is written.
Exit import_and_prune(const Invocation& invocation, const PruneOptions& options,
                      const std::function<base::Status(const VisitPair&)>& read_file);

}  // namespace ctl
