#include "base/fiber.h"

#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include <exception>
#include <utility>

#include "base/sanitizers.h"
#include "base/verify.h"

// Sanitizers must be notified of each stack switch.
#if defined(ETCD_ASAN)
#include <sanitizer/common_interface_defs.h>
#elif defined(ETCD_TSAN)
#include <sanitizer/tsan_interface.h>
#endif

namespace base {

struct Fiber::Context {
  std::function<void()> work;
  ucontext_t own{}, caller{};
  char* stack = nullptr;  // its lowest kGuardBytes are inaccessible
  size_t units_left = 0;
  bool ignores_budget = false, is_cancelled = false, ended = false;
  std::exception_ptr exception;
  std::shared_ptr<std::function<void()>> on_ready;  // not null while the fiber is paused in wait()
#if defined(ETCD_ASAN)
  void* own_fake_stack = nullptr;
  void* caller_fake_stack = nullptr;
  const void* caller_stack = nullptr;
  size_t caller_stack_bytes = 0;
#elif defined(ETCD_TSAN)
  void* own_tsan = nullptr;
  void* caller_tsan = nullptr;
#endif

  void enter();
  void leave();
  static void run(unsigned high, unsigned low);
};

namespace {

thread_local Fiber::Context* t_current = nullptr;
constexpr size_t kGuardBytes = 64u << 10;  // the largest page size of ARM64

}  // namespace

void Fiber::Context::enter() {
  VERIFY(t_current == nullptr && !ended);
  t_current = this;
#if defined(ETCD_ASAN)
  __sanitizer_start_switch_fiber(&caller_fake_stack, stack + kGuardBytes, kStackBytes);
#elif defined(ETCD_TSAN)
  caller_tsan = __tsan_get_current_fiber();
  __tsan_switch_to_fiber(own_tsan, 0);
#endif
  VERIFY(::swapcontext(&caller, &own) == 0);
#if defined(ETCD_ASAN)
  __sanitizer_finish_switch_fiber(caller_fake_stack, nullptr, nullptr);
#endif
  t_current = nullptr;
}

void Fiber::Context::leave() {
#if defined(ETCD_ASAN)
  __sanitizer_start_switch_fiber(ended ? nullptr : &own_fake_stack, caller_stack, caller_stack_bytes);
#elif defined(ETCD_TSAN)
  __tsan_switch_to_fiber(caller_tsan, 0);
#endif
  VERIFY(::swapcontext(&own, &caller) == 0);
#if defined(ETCD_ASAN)
  __sanitizer_finish_switch_fiber(own_fake_stack, &caller_stack, &caller_stack_bytes);
#endif
}

// makecontext() passes only integers.
void Fiber::Context::run(unsigned high, unsigned low) {
  auto* self = reinterpret_cast<Context*>(static_cast<uintptr_t>(high) << 32 | low);
#if defined(ETCD_ASAN)
  __sanitizer_finish_switch_fiber(nullptr, &self->caller_stack, &self->caller_stack_bytes);
#endif
  // An exception cannot unwind past this stack, so resume() rethrows it. Tests throw where a real process would abort.
  try {
    self->work();
  } catch (...) {
    self->exception = std::current_exception();
  }
  self->work = nullptr;
  self->ended = true;
  self->leave();
  VERIFY(false && "a finished fiber was resumed");
}

Fiber::Fiber(std::function<void()> work) : context_(std::make_unique<Context>()) {
  Context& context = *context_;
  context.work = std::move(work);
  void* memory = ::mmap(nullptr, kStackBytes + kGuardBytes, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  VERIFY(memory != MAP_FAILED);
  context.stack = static_cast<char*>(memory);
  VERIFY(::mprotect(context.stack, kGuardBytes, PROT_NONE) == 0);
  VERIFY(::getcontext(&context.own) == 0);
  context.own.uc_stack.ss_sp = context.stack + kGuardBytes;
  context.own.uc_stack.ss_size = kStackBytes;
  context.own.uc_link = nullptr;
  const auto address = reinterpret_cast<uintptr_t>(&context);
  ::makecontext(&context.own, reinterpret_cast<void (*)()>(&Context::run), 2, static_cast<unsigned>(address >> 32),
                static_cast<unsigned>(address));
#if defined(ETCD_TSAN)
  context.own_tsan = __tsan_create_fiber(0);
#endif
}

Fiber::~Fiber() {
  VERIFY(t_current != context_.get());
#if defined(ETCD_ASAN)
  // ASan frees a fiber's fake stack, several megabytes, only when the fiber is left for good.
  if (Context& context = *context_; !context.ended && context.own_fake_stack != nullptr) {
    __sanitizer_start_switch_fiber(&context.caller_fake_stack, context.stack + kGuardBytes, kStackBytes);
    __sanitizer_finish_switch_fiber(context.own_fake_stack, &context.caller_stack, &context.caller_stack_bytes);
    __sanitizer_start_switch_fiber(nullptr, context.caller_stack, context.caller_stack_bytes);
    __sanitizer_finish_switch_fiber(context.caller_fake_stack, nullptr, nullptr);
  }
#elif defined(ETCD_TSAN)
  __tsan_destroy_fiber(context_->own_tsan);
#endif
  (void)::munmap(context_->stack, kStackBytes + kGuardBytes);
}

bool Fiber::resume() {
  context_->units_left = kUnitsPerTurn;
  context_->enter();
  if (context_->exception != nullptr) std::rethrow_exception(std::exchange(context_->exception, nullptr));
  return context_->ended;
}

bool Fiber::resume_unbounded() {
  context_->ignores_budget = true;
  const bool ended = resume();
  context_->ignores_budget = false;
  return ended;
}

void Fiber::cancel() { context_->is_cancelled = true; }

bool Fiber::notify_when_ready(std::function<void()> on_ready) {
  if (context_->on_ready == nullptr) return false;
  *context_->on_ready = std::move(on_ready);
  return true;
}

bool Fiber::inside() { return t_current != nullptr; }

void Fiber::worked(size_t units) {
  Context* context = t_current;
  if (context == nullptr || context->ignores_budget) return;
  if (units < context->units_left) {
    context->units_left -= units;
  } else {
    context->leave();
  }
}

void Fiber::pause() {
  VERIFY(t_current != nullptr);
  t_current->leave();
}

void Fiber::wait(const std::function<void(std::function<void()> wake)>& start) {
  Context* const context = t_current;
  VERIFY(context != nullptr);
  if (context->ignores_budget) return;
  context->on_ready = std::make_shared<std::function<void()>>([] {});
  start([weak = std::weak_ptr(context->on_ready)] {
    if (const auto on_ready = weak.lock()) (*on_ready)();
  });
  context->leave();
  context->on_ready.reset();
}

bool Fiber::cancelled() { return t_current != nullptr && t_current->is_cancelled; }

}  // namespace base
