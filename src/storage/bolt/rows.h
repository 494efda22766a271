// A walk over a database of named buckets: what the bbolt reader gives and what the writer takes. Forward only, one thread at a
// time, all rows of a bucket together, buckets and keys in byte order: the order of bbolt itself.
#pragma once

#include <cstddef>
#include <string_view>
#include <utility>

#include "base/status.h"

namespace storage::bolt {

class Rows {
 public:
  virtual ~Rows() = default;
  // To the first row, then to the next. False: there is none, or status() says what is wrong.
  virtual bool next() = 0;
  // REQUIRES: next() returned true. Valid until the next call. A bucket without rows is not met.
  virtual std::string_view bucket() const = 0;
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // The size of the whole value, also in a walk whose value() leaves out the long part.
  virtual size_t value_bytes() const { return value().size(); }
  virtual const base::Status& status() const = 0;
};

// None: there are none, or they cannot be had.
class NoRows final : public Rows {
 public:
  explicit NoRows(base::Status status = {}) : status_(std::move(status)) {}
  bool next() override { return false; }
  std::string_view bucket() const override { return {}; }
  std::string_view key() const override { return {}; }
  std::string_view value() const override { return {}; }
  const base::Status& status() const override { return status_; }

 private:
  const base::Status status_;
};

}  // namespace storage::bolt
