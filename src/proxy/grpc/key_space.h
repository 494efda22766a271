// The keys that a proxy's clients see: all, or those under --namespace with that prefix removed. The prefix is added to
// requests and stripped from responses wherever keys occur, including transactions, watches, locks and elections. Pure. Source
// of behaviour: etcd client/v3/namespace, which does not confine locks and elections.
#pragma once

#include <string>
#include <string_view>

namespace proxy::grpc {

class KeySpace {
 public:
  explicit KeySpace(std::string prefix) : prefix_(std::move(prefix)) {}

  // Whether messages of `method` ("/etcdserverpb.KV/Range") need translation.
  bool translates(std::string_view method) const;
  // Translates one message in place. False if it does not parse.
  bool to_members(std::string_view method, std::string& message) const;
  bool to_client(std::string_view method, std::string& message) const;

  // Adds the prefix to a key, and to a range end: "" (a single key), "\0" (unbounded) or a key.
  std::string outer(std::string_view key) const { return prefix_ + std::string(key); }
  std::string outer_end(std::string_view end) const;
  // Strips the prefix. A key without it, which members should not send, is left unchanged.
  std::string inner(std::string_view key) const;
  const std::string& prefix() const { return prefix_; }

 private:
  const std::string prefix_;
};

}  // namespace proxy::grpc
