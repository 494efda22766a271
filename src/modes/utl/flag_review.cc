#include "modes/utl/flag_review.h"

#include <absl/strings/ascii.h>

#include <algorithm>

#include "cluster/config.h"
#include "modes/server/flag_table.h"

namespace cli::utl {
namespace {

using Words = std::vector<std::string>;

// The parser stops at the first mistake, so each flag is tried alone. Returns the accepted ones.
Words accepted_arguments(const Words& arguments, const ReadFile& read_file, Words& refused) {
  const auto is_flag = [](const std::string& word) {
    return word.size() > 1 && word[0] == '-' && !absl::ascii_isdigit(word[1]);
  };
  Words accepted;
  for (auto flag = arguments.begin(); flag != arguments.end();) {
    const auto next = std::find_if(flag + 1, arguments.end(), is_flag);
    const CommandLine alone = read_command_line(Words(flag, next), {}, read_file);
    if (alone.error.empty()) {
      accepted.insert(accepted.end(), flag, next);
    } else {
      refused.push_back(alone.error);
    }
    flag = next;
  }
  return accepted;
}

// The checks of a start, without opening the member's log files.
base::Status check_config(cluster::Config config) {
  config.log.outputs = {"stderr"};
  config.log.rotation = false;
  config.log.level = "fatal";
  const base::Status valid = cluster::validate(config);
  return valid.ok() ? cluster::check_start(config) : valid;
}

}  // namespace

FlagReview review_flags(const Words& words, const ReadFile& read_file) {
  FlagReview review;
  auto word = words.begin();
  for (; word != words.end() && !word->starts_with('-'); ++word) {
    if (word->find('=') != std::string::npos) review.variables.push_back(*word);
  }
  review.arguments.assign(word, words.end());

  const Words accepted = accepted_arguments(review.arguments, read_file, review.refused);
  const CommandLine line = read_command_line(accepted, review.variables, read_file);
  if (!line.error.empty()) review.refused.push_back(line.error);
  if (review.refused.empty()) {
    if (const base::Status valid = check_config(line.config); !valid.ok()) review.refused.emplace_back(valid.text());
  }
  for (const std::string& name : line.config.set_explicitly) {
    if (has_no_effect(name)) review.no_effect.push_back("--" + name);
  }
  for (const Note& note : line.notes) {
    const std::string_view subject = note.fields.empty() ? "error" : note.fields[0].key();
    const bool is_unused = note.level == base::log::Level::kWarn && subject != "flag-name" && subject != "error";
    if (is_unused) review.no_effect.push_back(std::string(note.fields[0].value_json()) + " (" + note.msg + ")");
  }
  review.config_file = line.config_file;
  review.name = line.config.name;
  review.data_dir = line.config.data_dir.empty() ? line.config.name + ".etcd" : line.config.data_dir;
  review.enable_v2 = line.config.enable_v2;
  review.config = line.config;
  if (line.config_file.empty()) {
    const CommandLine only_flags = read_command_line(accepted, {}, read_file);
    for (const std::string& name : only_flags.config.set_explicitly) review.config.set_explicitly.erase(name);
  }
  return review;
}

}  // namespace cli::utl
