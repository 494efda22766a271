#include "api/stamp_calls.h"

#include <algorithm>
#include <format>
#include <memory>
#include <utility>
#include <vector>

#include "api/long_read.h"
#include "base/no_wait.h"
#include "member/integrity/lineage_keeper.h"
#include "member/read_pool.h"
#include "member/stamp_reader.h"
#include "mvcc/store.h"

namespace api {
namespace {

using ReadStamps = std::function<base::Result<std::string>(member::StampReader& reader)>;

void answer_from_rows(const Components& parts, const member::Caller& caller, rpc::UnaryCall& call, ReadStamps read) {
  struct Job {
    rpc::UnaryCall call;
    base::Result<std::string> answer = std::string();
  };
  const member::ClientKey client = client_of(caller);
  const auto job = std::make_shared<Job>(std::move(call));
  const auto work = [answer = &job->answer, read = std::move(read), view = parts.store.stamps().view()] {
    member::StampReader reader(view);
    *answer = read(reader);
  };
  parts.read_pool.submit(client, work, [job] {
    job->answer.ok() ? job->call.finish(std::move(*job->answer)) : job->call.finish(job->answer.status());
  });
}

int64_t oldest_revision(const mvcc::Store& store) { return std::max<int64_t>(1, store.compact_revision()); }

}  // namespace

void answer_stamps(const Components& parts, member::Caller& caller, const stamppb::StampsRequest& request,
                   rpc::UnaryCall& call) {
  if (request.keys_size() != request.revisions_size() || request.keys_size() > wire::kStampsPerCallMax) {
    return call.finish(base::Status(base::Code::kInvalidArgument,
                                    std::format("each revision needs one key, and the limit is {}", wire::kStampsPerCallMax)));
  }
  for (const std::string& key : request.keys()) {
    base::Status allowed = parts.access.check_keys(caller, auth::Right::kRead, {key, {}});
    if (!allowed.ok()) return call.finish(std::move(allowed));
  }
  const auto read = [revisions = member::revisions_of(parts.store.index(), request),
                     shows_addresses = parts.access.check_admin(caller).ok(),
                     oldest = oldest_revision(parts.store)](member::StampReader& reader) -> base::Result<std::string> {
    base::Result<stamppb::StampsResponse> found = reader.get_all(revisions);
    if (!found.ok()) return found.status();
    found->set_oldest(oldest);
    for (stamppb::Stamp& stamp : *found->mutable_stamps()) {
      if (stamp.kind() == stamppb::Stamp::ADDRESS && !shows_addresses) stamp.clear_author();
    }
    return found->SerializeAsString();
  };
  // For one key, as behind a GET of the REST API, the way to another thread would take longer than the read.
  base::Result<std::string> answer = base::NoWait::error();
  if (request.keys_size() == 1) {
    const base::NoWait no_wait;
    member::StampReader reader(parts.store.stamps().view());
    base::Result<std::string> at_once = read(reader);
    if (!base::NoWait::refused()) answer = std::move(at_once);
  }
  answer.ok() ? call.finish(std::move(*answer)) : answer_from_rows(parts, caller, call, read);
}

void answer_find_time(const Components& parts, member::Caller& caller, const stamppb::FindTimeRequest& request,
                      rpc::UnaryCall& call) {
  if (base::Status known = parts.access.check_user(caller); !known.ok()) return call.finish(std::move(known));
  const member::StampReader::Search search{request.unix_ms(), request.now_ms(), oldest_revision(parts.store),
                                           parts.store.current_revision()};
  const auto read = [search, origin = parts.lineage.lineage().origin,
                     &engine = parts.backend.engine()](member::StampReader& reader) -> base::Result<std::string> {
    base::Result<stamppb::FindTimeResponse> found = reader.find(search);
    if (!found.ok()) return found.status();
    const base::Result<uint64_t> state = origin != 0 ? datadir::state_digest(engine, found->before()) : uint64_t{0};
    if (!state.ok()) return state.status();
    found->set_is_restore_point(origin != 0 && *state == origin);
    return found->SerializeAsString();
  };
  answer_from_rows(parts, caller, call, read);
}

}  // namespace api
