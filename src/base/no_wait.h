// A scope in which this thread's file reads fail instead of waiting for the disk. It is thread-local because the reads happen
// inside LevelDB, which passes no options down to them.
//
// After one refusal, all further reads of the scope are refused too. The caller then discards the result, whatever it is, and
// every iterator that it used. A fiber must not pause inside a scope.
#pragma once

#include <utility>

#include "base/status.h"

namespace base {

class NoWait {
 public:
  NoWait() : outer_(std::exchange(innermost, this)) {}
  ~NoWait() { innermost = outer_; }
  NoWait(const NoWait&) = delete;
  NoWait& operator=(const NoWait&) = delete;

  static bool active() { return innermost != nullptr; }
  // Whether a read of the innermost scope was refused; false outside a scope.
  static bool refused() { return innermost != nullptr && innermost->is_refused_; }
  // Records a refusal and returns error(). REQUIRES: active().
  static Status refuse() {
    innermost->is_refused_ = true;
    return error();
  }
  static const Status& error() {
    static const Status kWouldBlock(Code::kUnavailable, "the read would wait for the disk");
    return kWouldBlock;
  }

 private:
  static inline thread_local NoWait* innermost = nullptr;
  NoWait* const outer_;
  bool is_refused_ = false;
};

}  // namespace base
