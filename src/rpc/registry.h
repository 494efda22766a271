// Which handler serves a path. Filled before the first listen, read-only after: any thread may look.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

#include "rpc/server.h"

namespace rpc {

struct Method {
  std::string path;
  UnaryHandler unary;  // one of the two is set
  StreamHandler stream;
  Pace pace = Pace::kPrompt;
  Preparer preparer = nullptr;
  bool is_safe_to_retry = false;
};

class Registry {
 public:
  void add(Method method);
  const Method* find(std::string_view path) const;
  // Why find() gave nothing, as grpc-go says it.
  std::string unknown_text(std::string_view path) const;

 private:
  // Lets find() look for a view without making a string of it.
  struct PathHash {
    using is_transparent = void;
    size_t operator()(std::string_view path) const { return std::hash<std::string_view>()(path); }
  };
  std::unordered_map<std::string, Method, PathHash, std::equal_to<>> methods_;  // by path
  std::unordered_set<std::string> services_;
};

}  // namespace rpc
