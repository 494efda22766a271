// Configuration files of any bytes: an error with its text or a configuration, within bounded time and memory.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "cluster/config.h"
#include "modes/server/flags.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cluster::Config config = cluster::Config::defaults();
  std::vector<cli::Note> notes;
  bool plain = false;
  const base::Status status =
      cli::read_config_text(std::string_view(reinterpret_cast<const char*>(data), size), config, plain, notes);
  if (!status.ok() && status.text().empty()) std::abort();
  if (plain && status.ok()) std::abort();
  if (status.ok()) (void)cli::warnings(config);
  return 0;
}
