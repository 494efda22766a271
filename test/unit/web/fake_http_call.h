// An HTTP call whose body a test supplies in pieces, and which records what is written to it.
#pragma once

#include <doctest/doctest.h>

#include <deque>
#include <string>
#include <vector>

#include "rpc/memory_budget.h"
#include "rpc/server.h"

namespace web {

struct FakeHttpCall final : rpc::HttpCall {
  FakeHttpCall() { http.connection = std::make_shared<rpc::MemoryAccount>(std::make_shared<rpc::MemoryBudget>()); }

  const rpc::HttpRequest& request() const override { return http; }
  asio::awaitable<std::optional<std::string>> read() override {
    std::optional<std::string> piece;
    if (!unread.empty()) {
      piece = std::move(unread.front());
      unread.pop_front();
    }
    co_return piece;
  }
  bool body_complete() const override { return !is_closed; }
  void hold_body_bytes(size_t bytes) override { held_bytes = bytes; }
  asio::awaitable<base::Status> write(std::string chunk) override {
    if (is_closed) co_return base::Status(base::Code::kCancelled, "context canceled");
    written.push_back(std::move(chunk));
    co_return base::Status();
  }
  void join_chunks(uint64_t bytes) override { joined_bytes = bytes; }
  bool closed() const override { return is_closed; }

  void finish(rpc::HttpResponse) override { unexpected(); }
  void begin(int, rpc::Metadata) override { unexpected(); }
  bool try_write(std::string) override {
    unexpected();
    return false;
  }
  void end() override { unexpected(); }
  void upgrade(rpc::Metadata) override { unexpected(); }
  void on_closed(std::function<void()>) override { unexpected(); }
  static void unexpected() { FAIL_CHECK("an unexpected use of the call"); }

  rpc::HttpRequest http;
  std::deque<std::string> unread;
  std::vector<std::string> written;
  size_t held_bytes = 0, joined_bytes = 0;
  bool is_closed = false;
};

}  // namespace web
