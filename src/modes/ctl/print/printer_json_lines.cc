// The records of `export` (client/transfer/records.h) for get and watch. An event also has its revision.
#include <ostream>

#include "base/json/writer.h"
#include "client/transfer/records.h"
#include "modes/ctl/print/printer.h"

namespace ctl {
namespace {

class JsonLinesPrinter final : public Printer {
 public:
  JsonLinesPrinter(bool hex, Terminal& terminal) : Printer(Format::kJsonLines, "jsonl", hex, terminal) {}

  void set_keys_only() override { is_keys_only_ = true; }

  Exit range(const etcdserverpb::RangeResponse& response) override {
    for (const mvccpb::KeyValue& pair : response.kvs()) {
      base::JsonWriter json(base::kTerminalJson);
      if (is_keys_only_) {
        json.begin_object().bytes_field("key", pair.key());
      } else {
        client::begin_record(json, pair);
      }
      out() << json.end_object().take() << "\n";
    }
    return {};
  }

  Exit watch(const etcdserverpb::WatchResponse& response) override {
    for (const mvccpb::Event& event : response.events()) {
      base::JsonWriter json(base::kTerminalJson);
      if (event.type() == mvccpb::Event::DELETE) {
        json.begin_object().bytes_field("key", event.kv().key()).field("deleted", true);
      } else {
        client::begin_record(json, event.kv());
      }
      if (event.has_prev_kv()) json.bytes_field("previous", event.prev_kv().value());
      out() << json.field("revision", event.kv().mod_revision()).end_object().take() << "\n";
    }
    return {};
  }

 private:
  bool is_keys_only_ = false;
};

}  // namespace

std::unique_ptr<Printer> make_json_lines_printer(bool hex, Terminal& terminal) {
  return std::make_unique<JsonLinesPrinter>(hex, terminal);
}

}  // namespace ctl
