// Connects the store's background jobs to the parts of a Node that they use. The jobs themselves do not know Node.
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/index_keeper.h"
#include "member/maintenance/maintainer.h"
#include "member/maintenance/value_log_gc.h"
#include "member/node.h"
#include "member/repair/self_repair.h"
#include "member/watch/watchers.h"
#include "mvcc/store.h"
#include "mvcc/task.h"

namespace member {

IndexKeeper::IndexKeeper(Node& node)
    : IndexKeeper(node.environment(), node.store(), node.config().member_dir(),
                  {.run_task = [&node](std::unique_ptr<mvcc::Task> task) { node.maintainer().run(std::move(task)); },
                   .request_commit = [&node] { node.commits().renew(); },
                   .are_watchers_busy = [&node] { return node.watchers().is_busy(); },
                   .is_stopping = [&node] { return node.stopping(); },
                   .on_rebuilt =
                       [&node](const base::Status& damage) { node.repair().on_file_replaced("rebuilt the index", damage); }}) {}

Defragmenter::Defragmenter(Node& node)
    : Defragmenter(node.environment(), node.config(), node.backend().engine(),
                   {.size_bytes = [&node] { return node.db_size_bytes(); },
                    .in_use_bytes = [&node] { return node.db_size_in_use_bytes(); },
                    .when_compacted = [&node](Done done) { node.maintainer().when_compacted(std::move(done)); }}) {}

ValueLogGc::ValueLogGc(Node& node)
    : ValueLogGc(node.environment(), node.backend().engine(), [&node] { return node.store().statistics().put_bytes; }) {}

}  // namespace member
