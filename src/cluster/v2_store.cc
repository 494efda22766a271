#include "cluster/v2_store.h"

#include <absl/time/time.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/clean_path.h"
#include "etcdserver.pb.h"
#include "storage/keyspace.h"

namespace cluster {
namespace {

using base::Code;
using base::Result;
using base::Status;
using etcdserverpb::Request;
using storage::Bucket;
using v2storepb::Event;
using V2Node = v2storepb::Node;

constexpr std::string_view kNodeRows = "v2/node", kEventRows = "v2/event/";
constexpr std::string_view kLegacyIndexRow = "v2/legacy-index";  // u64 big-endian, then 1 if inherited or 0
constexpr std::string_view kKeysRoot = "/1", kUsersRoot = "/2";  // in the tree of etcd 3.5 and older
// Earlier releases applied these limits to each entry. Their entries, which lack LimitsChecked, must keep their results.
constexpr size_t kUncheckedBytesMax = 16u << 20, kUncheckedPathBytesMax = 4u << 10, kUncheckedDepthMax = 64;
constexpr int64_t kSecond = 1'000'000'000;
constexpr int64_t kYear2000 = 946684800 * kSecond;  // an earlier expiration means none

struct ErrorRow {
  int code, status;
  const char* message;
};
constexpr ErrorRow kErrors[] = {
    {100, 404, "Key not found"},
    {101, 412, "Compare failed"},
    {102, 403, "Not a file"},
    {104, 400, "Not a directory"},
    {105, 412, "Key already exists"},
    {107, 400, "Root is read only"},
    {108, 403, "Directory not empty"},
    {110, 401, "The request requires user authentication"},
    {201, 400, "PrevValue is Required in POST form"},
    {202, 400, "The given TTL in POST form is not a number"},
    {203, 400, "The given index in POST form is not a number"},
    {209, 400, "Invalid field"},
    {210, 400, "Invalid POST form"},
    {211, 400, "Value provided on refresh"},
    {212, 400, "A TTL must be provided on refresh"},
    {300, 500, "Raft Internal Error"},
    {301, 500, "During Leader Election"},
    {401, 400, "The event in requested index is outdated and cleared"},
};

std::string event_row(uint64_t index) {
  const std::string digits = std::to_string(index);
  return std::string(kEventRows) + std::string(20 - digits.size(), '0') + digits;
}

size_t bytes_of(const V2Node& node) { return node.path().size() + node.value().size(); }

size_t depth_of(std::string_view path) { return static_cast<size_t>(std::ranges::count(path, '/')); }

// The first path after the contents of the directory.
std::string subtree_end(const std::string& path) { return path + "0"; }

bool is_hidden(std::string_view path) { return path.substr(path.rfind('/') + 1).starts_with('_'); }

bool is_within(std::string_view path, std::string_view root) {
  return path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
}

// "/1/a" -> "/a".
std::string without_keys_root(std::string path) {
  if (path == kKeysRoot) return "/";
  if (is_within(path, kKeysRoot)) path.erase(0, kKeysRoot.size());
  return path;
}

// "/1/a" -> "/a", "/2/users" -> "2/users".
std::string from_legacy_path(const std::string& path) {
  return is_within(path, kUsersRoot) ? path.substr(1) : without_keys_root(path);
}

// Whether etcd 3.5 and older consume an index for a PUT of this path below /0.
bool consumes_legacy_index(std::string_view path, const Membership& membership) {
  constexpr std::string_view kMembers = "/0/members/", kAttributes = "/attributes";
  if (path == "/0/version") return true;
  if (!path.starts_with(kMembers) || !path.ends_with(kAttributes)) return false;
  path.remove_prefix(kMembers.size());
  const std::optional<uint64_t> id = base::parse_hex(path.substr(0, path.find('/')));
  return id && membership.find(base::NodeId(*id)) != nullptr;
}

// --- JSON ---

constexpr base::JsonEscaping kV2Escaping{base::JsonEscaping::Extra::kHtml, base::JsonEscaping::InvalidUtf8::kReplaceBytes};

// As Go prints a time.Time: 2026-01-02T03:04:05.5Z.
std::string time_text(int64_t ns) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", absl::FromUnixNanos(ns), absl::UTCTimeZone());
}

// `nodes`: the JSON of its children, or empty.
std::string node_json(const V2Node& node, int64_t now_ns, const std::string& nodes = {}, bool has_value = true) {
  base::JsonWriter json(kV2Escaping);
  json.begin_object();
  if (!node.path().empty()) json.field("key", node.path());
  if (node.dir()) {
    json.field("dir", true);
  } else if (has_value) {
    json.field("value", node.value());
  }
  if (node.expiration() != 0) {
    json.field("expiration", time_text(node.expiration()));
    const int64_t left = (node.expiration() - now_ns + kSecond - 1) / kSecond;
    if (left > 0) json.field("ttl", left);
  }
  if (!nodes.empty()) json.key("nodes").begin_array().raw(nodes).end_array();
  if (node.modified_index() != 0) json.field("modifiedIndex", node.modified_index());
  if (node.created_index() != 0) json.field("createdIndex", node.created_index());
  return json.end_object().take();
}

bool deletes(const Event& event) {
  return event.action() == "delete" || event.action() == "expire" || event.action() == "compareAndDelete";
}

bool matches(const Event& event, const V2Store::Wait& wait) {
  if (event.refresh()) return false;
  const std::string& key = event.node().path();
  if (key == wait.path) return true;
  const std::string folder = wait.path == "/" ? "/" : wait.path + "/";
  // A hidden node is reported only to a wait that names it.
  if (key.starts_with(folder)) return wait.recursive && key.find("/_", folder.size() - 1) == std::string::npos;
  return deletes(event) && event.prev_node().dir() && wait.path.starts_with(key + "/");
}

}  // namespace

std::string V2Response::encode() const { return std::to_string(status) + body; }

V2Response V2Response::decode(std::string_view encoded, uint64_t index) {
  VERIFY(encoded.size() >= 3);
  V2Response out;
  out.status = (encoded[0] - '0') * 100 + (encoded[1] - '0') * 10 + (encoded[2] - '0');
  out.index = index;
  out.body = encoded.substr(3);
  return out;
}

V2Response v2_error(int code, std::string cause, uint64_t index) {
  const auto* row = std::ranges::find(kErrors, code, &ErrorRow::code);
  VERIFY(row != std::end(kErrors));
  V2Response out;
  out.status = row->status;
  out.index = index;
  base::JsonWriter json(kV2Escaping);
  json.begin_object().field("errorCode", code).field("message", row->message);
  if (!cause.empty()) json.field("cause", cause);
  out.body = json.field("index", index).end_object().take() + "\n";
  return out;
}

// --- rows ---

Status V2Store::recover() {
  const uint64_t index_before = std::exchange(index_, 0);
  const Nodes nodes_before = std::exchange(nodes_, {});
  const std::deque<Event> events_before = std::exchange(events_, {});
  const std::optional<uint64_t> legacy_index_before = std::exchange(legacy_index_, std::nullopt);
  const bool inherited_before = std::exchange(inherited_, false);
  bytes_ = event_bytes_ = 0;
  expirations_.clear();
  bool damaged = false;
  const Status read = storage::for_each_row(backend_, Bucket::kMeta, [&](std::string_view key, std::string_view value) {
    const auto parse = [&](google::protobuf::MessageLite& out) {
      const bool parsed_ok = out.ParseFromArray(value.data(), static_cast<int>(value.size()));
      damaged = damaged || !parsed_ok;
      return parsed_ok;
    };
    if (V2Node node; key.starts_with(kNodeRows) && parse(node)) {
      bytes_ += bytes_of(node);
      if (node.expiration() != 0) expirations_.emplace(node.expiration(), node.path());
      std::string path = node.path();
      nodes_.emplace(std::move(path), std::move(node));
    }
    if (Event event; key.starts_with(kEventRows) && parse(event)) {
      index_ = event.node().modified_index();
      event_bytes_ += event.ByteSizeLong();
      events_.push_back(std::move(event));
    }
    if (key == kLegacyIndexRow && value.size() != sizeof(uint64_t) + 1) {
      damaged = true;
    } else if (key == kLegacyIndexRow) {
      legacy_index_ = base::load_be64(value.data());
      inherited_ = value.back() != 0;
    }
  });
  if (inherited_) index_ = std::max(index_, *legacy_index_);
  if (damaged) return Status(Code::kDataLoss, "v2 keys: a backend row does not parse");
  // The snapshot came from a Go member, which carries these rows along but never updates them: our state is newer.
  if (read.ok() && index_ < index_before) {
    while (!nodes_.empty()) erase(std::string(nodes_.begin()->first));
    for (const Event& event : events_) {
      storage::erase_row(backend_, Bucket::kMeta, event_row(event.node().modified_index()));
    }
    events_.clear();
    event_bytes_ = 0;
    for (const auto& [path, node] : nodes_before) write(node);
    for (const Event& event : events_before) record(event);
    index_ = index_before;
    legacy_index_ = legacy_index_before;
    inherited_ = inherited_before;
    if (legacy_index_) save_legacy_index();
  }
  if (read.ok() && on_change_) on_change_();
  return read;
}

void V2Store::write(V2Node node) {
  erase(node.path());
  bytes_ += bytes_of(node);
  if (node.expiration() != 0) expirations_.emplace(node.expiration(), node.path());
  storage::put_row(backend_, Bucket::kMeta, std::string(kNodeRows) + node.path(), node.SerializeAsString());
  std::string path = node.path();
  nodes_.insert_or_assign(std::move(path), std::move(node));
}

void V2Store::erase(const std::string& path) {
  const auto found = nodes_.find(path);
  if (found == nodes_.end()) return;
  bytes_ -= bytes_of(found->second);
  expirations_.erase({found->second.expiration(), path});
  storage::erase_row(backend_, Bucket::kMeta, std::string(kNodeRows) + path);
  nodes_.erase(found);
}

void V2Store::erase_tree(const std::string& path) {
  for (auto below = nodes_.lower_bound(path + "/"); below != nodes_.end() && below->first < subtree_end(path);) {
    const std::string descendant = (below++)->first;
    erase(descendant);
  }
  erase(path);
}

void V2Store::record(Event event) {
  index_ = event.node().modified_index();
  storage::put_row(backend_, Bucket::kMeta, event_row(index_), event.SerializeAsString());
  event_bytes_ += event.ByteSizeLong();
  events_.push_back(std::move(event));
  while (events_.size() > kV2EventsMax || (events_.size() > 1 && event_bytes_ > kV2EventBytesMax)) {
    event_bytes_ -= events_.front().ByteSizeLong();
    storage::erase_row(backend_, Bucket::kMeta, event_row(events_.front().node().modified_index()));
    events_.pop_front();
  }
}

// --- changes ---

std::optional<V2Response> V2Store::check_limits(const Request& request, uint64_t bytes_max) const {
  if (request.method() == "DELETE") return std::nullopt;
  const auto existing = nodes_.find(request.path());
  const bool exists = existing != nodes_.end();
  if (!exists && (request.path().size() > kV2PathBytesMax || depth_of(request.path()) > kV2DepthMax)) {
    return v2_error(v2::kInvalidField, "the key is too long", index_);
  }
  const size_t added = request.path().size() + request.val().size(), replaced = exists ? bytes_of(existing->second) : 0;
  if (added <= replaced || bytes_ - replaced + added <= bytes_max) return std::nullopt;
  return v2_error(v2::kRaftInternal, "etcdserver: the v2 keys would exceed the backend quota", index_);
}

bool V2Store::has_limits_at_apply(const Request& request) const { return !in_legacy_write_ && !request.limitschecked(); }

V2Response V2Store::apply(const Request& request, int64_t now_ns) {
  if (request.method() == "SYNC") {
    expire(request.time());
    return {200, index_, ""};
  }
  Event event;
  const Outcome failure = change(without_keys_root(base::clean_path(request.path())), request, &event);
  if (failure) return v2_error(failure->code, failure->cause, index_);
  const bool created = event.action() == "create" || (event.action() == "set" && !event.has_prev_node());
  V2Response answer{created ? 201 : 200, event.node().modified_index(), event_json(event, now_ns)};
  record(std::move(event));
  if (on_change_) on_change_();
  return answer;
}

V2Store::Outcome V2Store::change(std::string path, const Request& request, Event* event) {
  if (request.method() == "PUT") return put(path, request, event);
  if (request.method() == "DELETE") return remove(path, request, event);
  if (request.method() != "POST") return Failure{v2::kRaftInternal, "etcdserver: unknown method"};
  const std::string number = std::to_string(index_ + 1);
  path = (path == "/" ? "" : path) + "/" + std::string(20 - number.size(), '0') + number;
  return create(path, request, false, event);
}

V2Store::Outcome V2Store::put(const std::string& path, const Request& request, Event* event) {
  const bool compares = request.previndex() > 0 || !request.prevvalue().empty();
  if (request.has_prevexist() && !request.prevexist()) return create(path, request, false, event);
  if (request.has_prevexist() || compares) return update(path, request, compares, event);
  return create(path, request, true, event);
}

V2Store::Outcome V2Store::find(const std::string& path, const V2Node** found) const {
  for (size_t end = path.find('/', 1);; end = path.find('/', end + 1)) {
    const std::string_view part = std::string_view(path).substr(0, end);
    const auto node = nodes_.find(part);
    if (node == nodes_.end()) return Failure{v2::kKeyNotFound, std::string(part)};
    *found = &node->second;
    if (end == std::string::npos) return std::nullopt;
    if (!node->second.dir()) return Failure{v2::kNotDir, std::string(part)};
  }
}

// Creates the missing parent directories of `path`. Fails if one of them is a file or a size limit is exceeded.
V2Store::Outcome V2Store::make_parents(const std::string& path, size_t value_bytes, const Request& request) {
  std::vector<std::string> missing;
  size_t bytes = path.size() + value_bytes;
  for (size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
    std::string part = path.substr(0, end);
    const auto node = nodes_.find(part);
    if (node != nodes_.end() && !node->second.dir()) return Failure{v2::kNotDir, part};
    if (node != nodes_.end()) continue;
    bytes += part.size();
    missing.push_back(std::move(part));
  }
  const bool too_long = path.size() > kUncheckedPathBytesMax || depth_of(path) > kUncheckedDepthMax;
  if (too_long && has_limits_at_apply(request)) {
    return Failure{v2::kInvalidField, "the key is too long"};
  }
  if (bytes_ + bytes > kUncheckedBytesMax && has_limits_at_apply(request))
    return Failure{v2::kRaftInternal, "etcdserver: the v2 keys would exceed 16 MiB in total"};
  for (std::string& part : missing) {
    V2Node folder;
    folder.set_path(std::move(part));
    folder.set_dir(true);
    folder.set_created_index(index_ + 1);
    folder.set_modified_index(index_ + 1);
    write(std::move(folder));
  }
  return std::nullopt;
}

// As "create", or with `replace` as "set".
V2Store::Outcome V2Store::create(const std::string& path, const Request& request, bool replace, Event* event) {
  if (path == "/") return Failure{v2::kRootReadOnly, "/"};
  const V2Node* before = nullptr;
  const Outcome absent = find(path, &before);
  if (absent && (absent->code != v2::kKeyNotFound || (replace && request.refresh()))) return absent;
  if (!absent && !replace) return Failure{v2::kExists, path};
  if (!absent && before->dir()) return Failure{v2::kNotFile, path};
  V2Node node;
  node.set_path(path);
  node.set_dir(request.dir());
  if (!request.dir()) node.set_value(replace && request.refresh() ? before->value() : request.val());
  node.set_created_index(index_ + 1);
  node.set_modified_index(index_ + 1);
  if (request.expiration() >= kYear2000) node.set_expiration(request.expiration());
  if (const Outcome failure = make_parents(path, node.value().size(), request)) return failure;
  event->set_action(replace ? "set" : "create");
  event->set_refresh(replace && request.refresh());
  if (!absent) *event->mutable_prev_node() = *before;
  *event->mutable_node() = node;
  write(std::move(node));
  return std::nullopt;
}

V2Store::Outcome V2Store::compare(const V2Node& node, const Request& request) {
  const std::string values = "[" + request.prevvalue() + " != " + node.value() + "]";
  const std::string indices = "[" + std::to_string(request.previndex()) + " != " + std::to_string(node.modified_index()) + "]";
  const bool same_index = request.previndex() == 0 || request.previndex() == node.modified_index();
  const bool same_value = request.prevvalue().empty() || request.prevvalue() == node.value();
  if (same_index && same_value) return std::nullopt;
  return Failure{v2::kCompareFailed, same_index ? values : same_value ? indices : values + " " + indices};
}

// As "update", or with `compares` as "compareAndSwap".
V2Store::Outcome V2Store::update(const std::string& path, const Request& request, bool compares, Event* event) {
  if (path == "/") return Failure{v2::kRootReadOnly, "/"};
  const V2Node* before = nullptr;
  if (const Outcome absent = find(path, &before)) return absent;
  if (before->dir() && (compares || !request.val().empty())) return Failure{v2::kNotFile, path};
  if (compares) {
    if (const Outcome differs = compare(*before, request)) return differs;
  }
  V2Node node = *before;
  if (!request.refresh() && !node.dir()) {
    if (bytes_ - node.value().size() + request.val().size() > kUncheckedBytesMax && has_limits_at_apply(request)) {
      return Failure{v2::kRaftInternal, "etcdserver: the v2 keys would exceed 16 MiB in total"};
    }
    node.set_value(request.val());
  }
  node.set_modified_index(index_ + 1);
  node.set_expiration(request.expiration() >= kYear2000 ? request.expiration() : 0);
  event->set_action(compares ? "compareAndSwap" : "update");
  event->set_refresh(request.refresh());
  *event->mutable_prev_node() = *before;
  *event->mutable_node() = node;
  if (in_legacy_write_ && node.dir()) node.set_modified_index(before->modified_index());  // as etcd 3.4 stores it
  write(std::move(node));
  return std::nullopt;
}

V2Store::Outcome V2Store::remove(const std::string& path, const Request& request, Event* event) {
  const bool compares = request.previndex() > 0 || !request.prevvalue().empty();
  if (path == "/") return Failure{v2::kRootReadOnly, "/"};
  const V2Node* before = nullptr;
  if (const Outcome absent = find(path, &before)) return absent;
  if (compares) {
    if (before->dir()) return Failure{v2::kNotFile, path};
    if (const Outcome differs = compare(*before, request)) return differs;
  } else if (before->dir()) {
    if (!request.dir() && !request.recursive()) return Failure{v2::kNotFile, path};
    const auto below = nodes_.lower_bound(path + "/");
    if (!request.recursive() && below != nodes_.end() && below->first < subtree_end(path))
      return Failure{v2::kDirNotEmpty, path};
  }
  fill_removal(compares ? "compareAndDelete" : "delete", *before, event);
  erase_tree(path);
  return std::nullopt;
}

void V2Store::fill_removal(const char* action, const V2Node& before, Event* event) const {
  event->set_action(action);
  *event->mutable_prev_node() = before;
  V2Node& node = *event->mutable_node();
  node.set_path(before.path());
  node.set_dir(before.dir());
  node.set_created_index(before.created_index());
  node.set_modified_index(index_ + 1);
}

void V2Store::expire(int64_t now_ns) {
  while (!expirations_.empty() && expirations_.begin()->first <= now_ns) {
    const std::string path = expirations_.begin()->second;
    Event event;
    fill_removal("expire", nodes_.at(path), &event);
    erase_tree(path);
    record(std::move(event));
    ++expired_count_;
    if (on_change_) on_change_();  // Before later expirations push this one out of the history.
  }
}

int64_t V2Store::next_expiration() const { return expirations_.empty() ? 0 : expirations_.begin()->first; }

// --- entries and snapshots of etcd 3.5 and older ---

bool V2Store::apply_legacy(std::string_view entry, const Membership& membership) {
  Request request;
  if (!request.ParseFromArray(entry.data(), static_cast<int>(entry.size()))) return false;
  const std::string& method = request.method();
  if (method == "QGET") return true;  // a quorum read, which /health made too
  if (method == "SYNC") {
    expire(request.time());
    return true;
  }
  if (method != "PUT" && method != "POST" && method != "DELETE") return false;
  // The first legacy write of a log publishes a member. Before it, each founder has consumed one index.
  if (!legacy_index_) legacy_index_ = membership.members().size();
  const std::string path = base::clean_path(request.path());
  if (is_within(path, kKeysRoot) || is_within(path, kUsersRoot)) {
    write_legacy(from_legacy_path(path), request, membership.cluster_version().starts_with("3.5."));
    return true;
  }
  skip_legacy_indexes(method == "PUT" && consumes_legacy_index(path, membership) ? 1 : 0);
  return false;
}

void V2Store::write_legacy(std::string path, const Request& request, bool is_3_5) {
  // etcd 3.5 rejects every update of a directory; earlier versions accept a new TTL.
  const auto existing = nodes_.find(path);
  const bool updates_dir =
      request.method() == "PUT" && request.prevexist() && existing != nodes_.end() && existing->second.dir();
  if (updates_dir && is_3_5) return save_legacy_index();
  const uint64_t index_before = std::exchange(index_, std::max(index_, *legacy_index_));
  Event event;
  in_legacy_write_ = true;
  const bool changed = !change(std::move(path), request, &event).has_value();
  in_legacy_write_ = false;
  index_ = index_before;
  if (changed) record(std::move(event));
  inherited_ = inherited_ || changed;
  save_legacy_index();
  if (changed && on_change_) on_change_();
}

void V2Store::count_conf_change(raft::ConfChangeType type) {
  // A removal deletes the member's node and creates one below /0/removed_members.
  if (legacy_index_) skip_legacy_indexes(type == raft::ConfChangeType::kRemoveNode ? 2 : 1);
}

void V2Store::skip_legacy_indexes(uint64_t count) {
  (inherited_ ? index_ : *legacy_index_) += count;
  save_legacy_index();
}

void V2Store::save_legacy_index() {
  if (inherited_) legacy_index_ = index_;
  std::string row;
  base::append_be64(row, *legacy_index_);
  row.push_back(inherited_ ? '\1' : '\0');
  storage::put_row(backend_, Bucket::kMeta, kLegacyIndexRow, row);
}

void V2Store::load_legacy(std::vector<V2Node> nodes, uint64_t index, bool inherited) {
  VERIFY(nodes_.empty() && index_ == 0);
  for (V2Node& node : nodes) {
    node.set_path(from_legacy_path(node.path()));
    write(std::move(node));
  }
  inherited_ = inherited;
  legacy_index_ = index;
  if (inherited) index_ = index;
  save_legacy_index();
}

bool V2Store::has_legacy_auth() const {
  const auto enabled = nodes_.find("2/enabled");
  return enabled != nodes_.end() && enabled->second.value() == "true";
}

// --- responses ---

std::string V2Store::event_json(const Event& event, int64_t now_ns) {
  base::JsonWriter json;
  json.begin_object().field("action", event.action()).key("node").raw(node_json(event.node(), now_ns, {}, !deletes(event)));
  if (event.has_prev_node()) json.key("prevNode").raw(node_json(event.prev_node(), now_ns));
  if (event.refresh()) json.field("refresh", true);
  return json.end_object().take() + "\n";
}

// The visible nodes right below `folder` ("" is the root), with their descendants if `recursive`.
std::string V2Store::list(const std::string& folder, bool recursive, int64_t now_ns) const {
  std::string out;
  const std::string end = subtree_end(folder);
  const auto is_inside = [&](const auto& node) { return node != nodes_.end() && node->first < end; };
  for (auto node = nodes_.lower_bound(folder + "/"); is_inside(node);) {
    const std::string& path = node->first;
    if (!is_hidden(path)) {
      const std::string below = recursive && node->second.dir() ? list(path, true, now_ns) : "";
      out += (out.empty() ? "" : ",") + node_json(node->second, now_ns, below);
    }
    do {
      ++node;
    } while (is_inside(node) && node->first.find('/', folder.size() + 1) != std::string::npos);
  }
  return out;
}

V2Response V2Store::get(std::string_view raw_path, bool recursive, int64_t now_ns) const {
  const std::string path = base::clean_path(raw_path);
  V2Node root;
  root.set_dir(true);
  const V2Node* found = &root;
  if (path != "/") {
    if (const Outcome absent = find(path, &found)) return v2_error(absent->code, absent->cause, index_);
  }
  const std::string below = found->dir() ? list(path == "/" ? "" : path, recursive, now_ns) : "";
  base::JsonWriter json;
  json.begin_object().field("action", "get").key("node").raw(node_json(*found, now_ns, below)).end_object();
  return {200, index_, json.take() + "\n"};
}

Result<const Event*> V2Store::find_event(const Wait& wait) const {
  const uint64_t first = events_.empty() ? index_ + 1 : events_.front().node().modified_index();
  if (wait.since < first && index_ > 0) {
    return Status(Code::kOutOfRange,
                  "the requested history has been cleared [" + std::to_string(first) + "/" + std::to_string(wait.since) + "]");
  }
  const auto index_of = [](const Event& event) { return event.node().modified_index(); };
  for (auto event = std::ranges::lower_bound(events_, wait.since, {}, index_of); event != events_.end(); ++event) {
    if (matches(*event, wait)) return &*event;
  }
  return nullptr;
}

}  // namespace cluster
