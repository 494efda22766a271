// Runs the scenarios in this folder. A scenario has `#` comments and blocks: command lines, `----`, and their output up to a
// blank line. REWRITE=1 regenerates the output. After each command the group runs until it is quiet; `;` joins commands into
// one turn. The notation is that of unit/raft/support.h.
//
//   window BYTES | promises      options for the members that start afterwards
//   found IDS | join IDS         starts founders, whose first entries add them, or members with an empty disk
//   show KINDS                   prints only these: events, commits, and messages by their first word. Reads are always
//   printed. status IDS | peers ID        prints a member's state, or a leader's view of the others tick ID COUNT time passes
//   only for this member campaign IDS | forget IDS    as if their election timers had fired, or their leader had been silent
//   for a timeout propose ID DATA... | read ID NAMES... | transfer ID TO | compact IDS add ID NEW | add-learner ID NEW | remove
//   ID OLD isolate IDS | cut ID ID | drop KINDS | heal     loses the messages of members, of a link or of some kinds, until
//   healed stall IDS | crash IDS | restart IDS             a stalled disk finishes no save until the restart
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>

#include "unit/raft/support.h"

namespace raft::test {
namespace {

class Scenario {
 public:
  Scenario() {
    group_.drops = [this](uint64_t sender, const Message& m) {
      return dropped_.contains(kind(m)) || cut_.contains({sender, m.to.value()});
    };
    group_.on_message = [this](uint64_t sender, const Message& m, bool lost) {
      if (shown_.contains(kind(m)))
        output_ += std::format("{} > {}: {}{}\n", sender, m.to.value(), text(m), lost ? " (lost)" : "");
    };
    group_.on_turn = [this](uint64_t id) { print_turn(id); };
  }

  void run(const std::string& line) {
    CAPTURE(line);
    std::istringstream commands(line);
    for (std::string command; std::getline(commands, command, ';');) {
      std::istringstream words(command);
      std::string verb;
      words >> verb;
      execute(verb, Words(std::istream_iterator<std::string>(words), {}));
    }
    group_.settle();
  }
  std::string take_output() { return std::exchange(output_, {}); }

 private:
  using Words = std::vector<std::string>;

  static std::string kind(const Message& m) { return text(m).substr(0, text(m).find(' ')); }

  void execute(const std::string& verb, const Words& words) {
    const std::map<std::string, ConfChangeType> changes = {
        {"add", kAddNode}, {"add-learner", kAddLearnerNode}, {"remove", kRemoveNode}};
    const auto number = [&](size_t i) -> uint64_t { return std::stoull(words.at(i)); };
    if (verb == "window") {
      options_.in_flight_bytes_max = number(0);
    } else if (verb == "promises") {
      options_.takes_promises = [](NodeId) { return true; };
      options_.may_promise = [](const Entry&) { return true; };
    } else if (verb == "found") {
      std::vector<ConfChange> founders;
      for (size_t i = 0; i < words.size(); ++i) founders.push_back(change(kAddNode, number(i)));
      for (size_t i = 0; i < words.size(); ++i) start(number(i))->found(founders);
    } else if (verb == "show") {
      shown_ = {words.begin(), words.end()};
    } else if (verb == "drop") {
      dropped_.insert(words.begin(), words.end());
    } else if (verb == "cut") {
      cut_.insert({number(0), number(1)});
    } else if (verb == "heal") {
      dropped_.clear();
      cut_.clear();
      group_.isolated.clear();
    } else if (verb == "tick") {
      for (uint64_t i = 0; i < number(1); ++i) {
        group_[number(0)].tick();
        group_.settle();
      }
    } else if (verb == "propose") {
      for (size_t i = 1; i < words.size(); ++i) propose(number(0), make_entry(words[i]));
    } else if (changes.contains(verb)) {
      propose(number(0), make_entry(change(changes.at(verb), number(1))));
    } else if (verb == "read") {
      for (size_t i = 1; i < words.size(); ++i) group_[number(0)]->read(words[i]);
    } else if (verb == "transfer") {
      group_[number(0)]->transfer_leader(NodeId(number(1)));
    } else {
      REQUIRE(!words.empty());
      for (size_t i = 0; i < words.size(); ++i) execute_on(verb, number(i));
    }
  }

  void execute_on(const std::string& verb, uint64_t id) {
    if (verb == "join") {
      start(id);
    } else if (verb == "campaign") {
      group_[id]->campaign();
    } else if (verb == "forget") {
      group_[id]->forget_leader();
    } else if (verb == "compact") {
      group_[id]->compact(group_[id]->applied());
    } else if (verb == "isolate") {
      group_.isolated.insert(id);
    } else if (verb == "stall") {
      group_.stalled.insert(id);
    } else if (verb == "crash") {
      group_.down.insert(id);
    } else if (verb == "restart") {
      group_.down.erase(id);
      group_.stalled.erase(id);
      group_[id].restart();
    } else if (verb == "status") {
      print_status(id);
    } else if (verb == "peers") {
      print_peers(id);
    } else {
      FAIL("unknown command");
    }
  }

  Node& start(uint64_t id) {
    return group_.start({.id = id, .voters = {}, .term = 0, .log = {}, .commit = 0, .options = options_});
  }
  void propose(uint64_t id, const Entry& entry) {
    if (!group_[id]->propose({entry})) print(id, "proposal refused");
  }

  void print(uint64_t id, const std::string& line) { output_ += std::format("{}: {}\n", id, line); }
  void print_turn(uint64_t id) {
    Node& node = group_[id];
    if (const std::string events = node.events(); !events.empty() && shown_.contains("events")) print(id, events);
    if (std::exchange(commits_[id], node.committed()) < node.committed() && shown_.contains("commits")) {
      print(id, std::format("commits {}", node.committed()));
    }
    if (const std::string reads = node.taken_reads(); !reads.empty()) print(id, "reads " + reads);
  }
  void print_status(uint64_t id) {
    Node& node = group_[id];
    std::string line = node.state();
    if (const NodeId vote = node->hard_state().vote; vote != kNoNode) line += std::format(", vote {}", vote.value());
    if (const Index start = node->log().first_index() - 1; start != Index{})
      line += std::format(", compacted {}", start.value());
    line += std::format(", log [{}], commit {}, {}", text(node->log()), node.committed(), text(node->members()));
    if (node->unapplied_bytes() != 0) line += std::format(", unapplied bytes {}", node->unapplied_bytes());
    print(id, line);
  }
  void print_peers(uint64_t id) {
    constexpr const char* kFlows[] = {"probing", "streaming", "snapshot"};
    for (const PeerStatus& peer : group_[id]->peers()) {
      print(id,
            std::format("peer {} {}, match {}", peer.id.value(), kFlows[static_cast<size_t>(peer.flow)], peer.match.value()));
    }
  }

  Group group_;
  Options options_;
  std::set<std::string> shown_;
  std::set<std::string> dropped_;
  std::set<std::set<uint64_t>> cut_;
  std::map<uint64_t, uint64_t> commits_;
  std::string output_;
};

void run_file(const std::string& path, bool rewrite) {
  Scenario scenario;
  std::ifstream file(path);
  REQUIRE(file.is_open());
  std::string rewritten;
  int line_number = 0;
  std::string line;
  const auto next_line = [&] {
    ++line_number;
    return static_cast<bool>(std::getline(file, line));
  };
  while (next_line()) {
    const std::string place = std::format("{}:{}", path, line_number);
    CAPTURE(place);
    rewritten += line + "\n";
    if (line == "----") {
      std::string expected;
      while (next_line() && !line.empty()) expected += line + "\n";
      const std::string output = scenario.take_output();
      if (!rewrite) CHECK(output == expected);
      rewritten += output + (file ? "\n" : "");
    } else if (!line.empty() && !line.starts_with('#')) {
      scenario.run(line);
    }
  }
  CHECK_MESSAGE(scenario.take_output() == kNothing, path, " lacks its last ----");
  if (rewrite) std::ofstream(path) << rewritten;
}

TEST_CASE("raft: scenarios") {
  const char* rewrite = std::getenv("REWRITE");
  std::set<std::string> paths;
  for (const auto& entry : std::filesystem::directory_iterator("test/script/raft")) {
    if (entry.path().extension() == ".txt") paths.insert(entry.path().string());
  }
  REQUIRE(!paths.empty());
  for (const std::string& path : paths) run_file(path, rewrite != nullptr && std::string_view(rewrite) == "1");
}

}  // namespace
}  // namespace raft::test
