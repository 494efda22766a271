#include "web/debug/profiles.h"

#include <dlfcn.h>
#include <sys/resource.h>
#include <unistd.h>

#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <vector>

#include "base/bytes.h"
#include "base/debug/heap_profile.h"
#include "base/debug/process_metrics.h"
#include "base/debug/thread_stacks.h"
#include "base/json/writer.h"
#include "base/os/seccomp.h"
#include "web/debug/symbolizer.h"

namespace web {

using rpc::HttpCall;
using rpc::HttpResponse;

namespace {

constexpr size_t kSymbolBytesMax = 1 << 20;  // of a symbol request
constexpr size_t kSymbolsMax = 100'000;
constexpr auto kStackPatience = std::chrono::milliseconds(100);  // for threads to tell theirs

struct Named {
  const char* name;
  const char* what;
};
constexpr Named kNamedProfiles[] = {
    {"allocs", "A sample of all C++ memory allocations"},
    {"block", "Waits for locks (not recorded)"},
    {"cmdline", "The command line of this process"},
    {"goroutine", "The current stacks of all threads"},
    {"heap", "A sample of the allocations that are still in use; for go tool pprof"},
    {"mutex", "Holders of contended locks (not recorded)"},
    {"profile", "A CPU profile over `seconds` (default 30); for go tool pprof"},
    {"symbol", "Function names for addresses, separated by '+', in the query or a POST body"},
    {"threadcreate", "The number of threads"},
};

std::string read_file(const char* path) {
  std::ifstream in(path, std::ios::binary);
  std::ostringstream out;
  out << in.rdbuf();
  return std::move(out).str();
}

// The arguments, separated by zero bytes. The cluster token is hidden, because it lets a member with `auto` join.
std::string command_line() {
  std::string text = read_file("/proc/self/cmdline");
  if (text.ends_with('\0')) text.pop_back();
  constexpr std::string_view kFlag = "-initial-cluster-token";
  for (size_t at = text.find(kFlag); at != std::string::npos; at = text.find(kFlag, at + kFlag.size())) {
    const size_t value = at + kFlag.size() + 1;  // after '=', or the next argument
    if (value <= text.size()) text.replace(value, text.find('\0', value) - value, "hidden");
  }
  return text;
}

HttpResponse text_page(std::string text) {
  HttpResponse response = with_body("text/plain; charset=utf-8", std::move(text));
  response.headers.add("X-Content-Type-Options", "nosniff");
  return response;
}

std::string index_page() {
  std::string rows, descriptions;
  for (const Named& profile : kNamedProfiles) {
    const std::string name = profile.name;
    rows += "<tr><td><a href='" + name + "?debug=1'>" + name + "</a></td></tr>\n";
    descriptions += "<li><b>" + name + "</b>: " + profile.what + "</li>\n";
  }
  return "<html>\n<head>\n<title>/debug/pprof/</title>\n</head>\n<body>\n/debug/pprof/\n<br>\n<p>Types of profiles "
         "available:</p>\n"
         "<table>\n<thead><td>Profile</td></thead>\n" +
         rows + "</table>\n<p>\nProfile descriptions:\n<ul>\n" + descriptions + "</ul>\n</p>\n</body>\n</html>\n";
}

std::string hex_address(const void* address) { return "0x" + base::hex(reinterpret_cast<uintptr_t>(address)); }

// gperftools is loaded on the first profile request, because its initialization would slow down every start.
struct CpuProfiler {
  int (*start)(const char* path) = nullptr;  // 0: it did not start
  void (*stop)() = nullptr;
};

const CpuProfiler& cpu_profiler() {
  static const CpuProfiler profiler = [] {
    CpuProfiler found;
    // Its unwinder calls mincore, which systemd's @system-service lacks. The default filters of containers allow it.
    if (base::may_have_seccomp_filter() && ::getpid() != 1 && std::getenv("PROFILE_UNDER_SECCOMP") == nullptr) return found;
    std::signal(SIGPROF, SIG_IGN);  // It takes no samples if a signal handler is already installed when it loads.
    if (void* const library = dlopen("libprofiler.so.0", RTLD_NOW); library != nullptr) {
      found.start = reinterpret_cast<int (*)(const char*)>(dlsym(library, "ProfilerStart"));
      found.stop = reinterpret_cast<void (*)()>(dlsym(library, "ProfilerStop"));
    }
    return found;
  }();
  return profiler;
}

// `go tool pprof` takes an address off by one: what was called before the call returned. A stack needs one address at least.
constexpr std::string_view kNoAddress = " 0x1";
// pprof reads past the last stack of a count profile only if the next line starts like this.
constexpr std::string_view kMemoryMap = "\n--- Memory map: ---\n";

// Go's text format of a goroutine profile, with threads in place of goroutines.
std::string stacks_page() {
  const Symbolizer names;
  std::string out = "goroutine profile: total " + std::to_string(base::thread_stacks().size()) + "\n";
  for (const base::ThreadStack& stack : base::thread_stacks()) {
    const std::vector<void*> frames(stack.frames, stack.frames + stack.depth.load());
    base::ThreadStack::NameBuffer name;
    out += "1 @";
    for (void* frame : frames) out += " " + hex_address(frame);
    if (frames.empty()) out += kNoAddress;
    out += "\n# thread " + std::to_string(stack.thread.load()) + " " + std::string(stack.name(name)) + "\n";
    for (void* frame : frames) out += "#\t" + hex_address(frame) + "\t" + names.find(frame) + "\n";
    out += "\n";
  }
  return out.append(kMemoryMap) + read_file("/proc/self/maps");
}

std::string symbols_page(std::string_view addresses) {
  const Symbolizer names;
  std::string out = "num_symbols: 1\n";
  for (size_t count = 0; !addresses.empty() && count < kSymbolsMax; ++count) {
    const size_t plus = addresses.find('+');
    std::string_view word = addresses.substr(0, plus);
    addresses = plus == std::string_view::npos ? std::string_view() : addresses.substr(plus + 1);
    if (word.starts_with("0x")) word.remove_prefix(2);
    uint64_t address = 0;
    const auto read = std::from_chars(word.data(), word.data() + word.size(), address, 16);
    if (read.ec != std::errc() || address == 0) continue;
    const auto* at = reinterpret_cast<const void*>(static_cast<uintptr_t>(address));
    const std::string name = names.find(at);
    if (!name.empty()) out += hex_address(at) + " " + name + "\n";
  }
  return out;
}

}  // namespace

void Profiles::serve(std::shared_ptr<HttpCall> call, const Target& target, const std::string& name, const rpc::Metadata& cors) {
  const auto finish = [&](HttpResponse response) { finish_with(*call, cors, std::move(response)); };
  if (name == "profile") return serve_cpu(std::move(call), target, cors);
  if (name.empty()) {
    HttpResponse response = with_body("text/html; charset=utf-8", index_page());
    response.headers.add("X-Content-Type-Options", "nosniff");
    return finish(std::move(response));
  }
  if (name == "cmdline") return finish(text_page(command_line()));
  if (name == "symbol") {
    const std::string& body = call->request().body;
    const bool post = call->request().method == "POST";
    return finish(text_page(symbols_page(std::string_view(post ? body : target.raw_query).substr(0, kSymbolBytesMax))));
  }
  if (name == "heap" || name == "allocs") {
    base::heap_profile::start();  // An embedded member samples its host's allocations only once it has been asked to.
    std::string profile = base::heap_profile::text() + "\nMAPPED_LIBRARIES:\n" + read_file("/proc/self/maps");
    if (target.value("debug") != "" && target.value("debug") != "0") return finish(text_page(std::move(profile)));
    HttpResponse response = with_body("application/octet-stream", std::move(profile));
    response.headers.add("Content-Disposition", "attachment; filename=\"" + name + "\"");
    response.headers.add("X-Content-Type-Options", "nosniff");
    return finish(std::move(response));
  }
  if (name == "goroutine") return serve_stacks(std::move(call), cors);
  if (name == "threadcreate") {
    const std::string total = std::to_string(base::metrics::read_process_figures().threads);
    return finish(text_page("threadcreate profile: total " + total + "\n" + total + " @" + std::string(kNoAddress) + "\n"));
  }
  if (name == "block" || name == "mutex") {
    return finish(text_page("--- contention:\ncycles/second=1000000000\nsampling period=1\n"));
  }
  HttpResponse response = plain_error(404, "Unknown profile");
  response.headers.add("X-Go-Pprof", "1");
  finish(std::move(response));
}

void Profiles::serve_stacks(std::shared_ptr<HttpCall> call, const rpc::Metadata& cors) {
  base::prepare_thread_stacks();
  base::request_thread_stacks();
  const auto timer = std::make_shared<asio::steady_timer>(home_, kStackPatience);
  timer->async_wait([timer, call, cors](const asio::error_code&) { finish_with(*call, cors, text_page(stacks_page())); });
}

void Profiles::serve_cpu(std::shared_ptr<HttpCall> call, const Target& target, const rpc::Metadata& cors) {
  int64_t seconds = 0;
  const std::string_view wanted = target.value("seconds");
  (void)std::from_chars(wanted.data(), wanted.data() + wanted.size(), seconds);
  if (seconds <= 0) seconds = kProfileSecondsDefault;
  seconds = std::min(seconds, kProfileSecondsMax);
  const auto refuse = [&](const std::string& why) {
    HttpResponse response = plain_error(500, "Could not enable CPU profiling: " + why);
    response.headers.add("X-Go-Pprof", "1");
    finish_with(*call, cors, std::move(response));
  };
  if (cpu_busy_) return refuse("cpu profiling already in use");
  const CpuProfiler& profiler = cpu_profiler();
  if (profiler.start == nullptr || profiler.stop == nullptr) {
    return refuse("libprofiler.so.0 is not installed (Debian: libgoogle-perftools4), or this is the static program, "
                  "or there is a seccomp filter: if that allows mincore, set PROFILE_UNDER_SECCOMP=1");
  }
  const char* folder = std::getenv("TMPDIR");
  std::string path = std::string(folder != nullptr && *folder != '\0' ? folder : "/tmp") + "/etcd-profile-XXXXXX";
  const int fd = mkstemp(path.data());
  if (fd < 0) return refuse("no temporary file");
  close(fd);
  if (profiler.start(path.c_str()) == 0) {
    unlink(path.c_str());
    return refuse("the profiler did not start");
  }
  cpu_busy_ = true;
  const auto timer = std::make_shared<asio::steady_timer>(home_, std::chrono::seconds(seconds));
  call->on_closed([timer] { timer->cancel(); });
  timer->async_wait(lifetime_.guard([this, timer, call, cors, file = path](const asio::error_code&) {
    cpu_profiler().stop();
    cpu_busy_ = false;
    HttpResponse response = with_body("application/octet-stream", read_file(file.c_str()));
    unlink(file.c_str());
    response.headers.add("Content-Disposition", "attachment; filename=\"profile\"");
    response.headers.add("X-Content-Type-Options", "nosniff");
    finish_with(*call, cors, std::move(response));
  }));
}

std::string variables_json(const std::string& raft_status) {
  base::JsonWriter arguments;
  arguments.begin_array();
  const std::string line = command_line();
  for (size_t from = 0; from <= line.size();) {
    const size_t end = std::min(line.find('\0', from), line.size());
    arguments.value(line.substr(from, end - from));
    from = end + 1;
  }
  const base::metrics::ProcessFigures figures = base::metrics::read_process_figures();
  const uint64_t in_use = figures.heap_used_bytes, mapped = figures.heap_mapped_bytes;
  // The fields of Go's runtime.MemStats that apply without a garbage collector. The others are present as 0.
  base::JsonWriter memory;
  memory.begin_object();
  memory.field("Alloc", in_use);
  for (const char* name : {"TotalAlloc"}) memory.field(name, 0);
  memory.field("Sys", mapped);
  for (const char* name : {"Lookups", "Mallocs", "Frees"}) memory.field(name, 0);
  memory.field("HeapAlloc", in_use);
  memory.field("HeapSys", mapped);
  memory.field("HeapIdle", figures.heap_free_bytes);
  memory.field("HeapInuse", in_use);
  memory.field("HeapReleased", figures.heap_free_bytes);  // None of it is resident.
  for (const char* name :
       {"HeapObjects", "StackInuse", "StackSys", "MSpanInuse", "MSpanSys", "MCacheInuse", "MCacheSys",
        "BuckHashSys", "GCSys", "OtherSys", "NextGC", "LastGC", "PauseTotalNs", "NumGC", "NumForcedGC", "GCCPUFraction"}) {
    memory.field(name, 0);
  }
  constexpr size_t kPausesKept = 256;
  memory.key("PauseNs").array(std::vector<int>(kPausesKept, 0));
  memory.key("PauseEnd").array(std::vector<int>(kPausesKept, 0));
  memory.field("DebugGC", false).field("EnableGC", false);
  memory.key("BySize").begin_array().end_array();
  rlimit files = {};
  (void)getrlimit(RLIMIT_NOFILE, &files);
  base::JsonWriter json;
  json.indent(0).begin_object();  // the layout of Go's expvar
  json.key("cmdline").raw(arguments.end_array().take());
  json.field("file_descriptor_limit", files.rlim_cur);
  json.key("memstats").raw(memory.end_object().take());
  json.key("raft.status").raw(raft_status);
  return json.end_object().take() + "\n";
}

}  // namespace web
