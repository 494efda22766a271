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
  NoWait() : outer_(std::exchange(current_, this)) {}
  ~NoWait() { current_ = outer_; }
  NoWait(const NoWait&) = delete;
  NoWait& operator=(const NoWait&) = delete;

  static bool active() { return current_ != nullptr; }
  // Whether a read of the innermost scope was refused; false outside a scope.
  static bool refused() { return current_ != nullptr && current_->is_refused_; }
  // Records a refusal and returns error(). REQUIRES: active().
  static Status refuse() {
    current_->is_refused_ = true;
    return error();
  }
  static const Status& error() {
    static const Status would_block(Code::kUnavailable, "the read would wait for the disk");
    return would_block;
  }

 private:
  static inline thread_local NoWait* current_ = nullptr;
  NoWait* const outer_;
  bool is_refused_ = false;
};

}  // namespace base
