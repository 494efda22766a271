// Defines ETCD_ASAN or ETCD_TSAN in sanitizer builds. g++ and clang announce their sanitizers differently.
#pragma once

#if defined(__SANITIZE_ADDRESS__)
#define ETCD_ASAN 1
#elif defined(__SANITIZE_THREAD__)
#define ETCD_TSAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define ETCD_ASAN 1
#elif __has_feature(thread_sanitizer)
#define ETCD_TSAN 1
#endif
#endif
