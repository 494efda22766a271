#include "cli/completion.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <ostream>

#include "base/text/quote.h"
#include "cli/invocation.h"

namespace cli {
namespace {

// cobra's directives; others are not used here.
constexpr int kDefaultDirective = 0, kNoSpaceDirective = 2, kNoFilesDirective = 4;

constexpr std::array<std::string_view, 4> kShells{"bash", "zsh", "fish", "powershell"};

// Each script has PROGRAM where the program's name belongs.
constexpr std::string_view kBash = R"sh(# bash completion for PROGRAM
# Sets `escaped` to $1, with $3 and $4 around each character that matches $2.
__PROGRAM_escape() {
  local rest=$1 plain
  escaped=
  while [[ $rest == *$2* ]]; do
    plain=${rest%%$2*}
    escaped+=$plain$3${rest:${#plain}:1}${4-}
    rest=${rest:${#plain}+1}
  done
  escaped+=$rest
}
__PROGRAM_candidates() {
  local line=${COMP_LINE:0:COMP_POINT} typed=${2-${COMP_WORDS[COMP_CWORD]}} words=() word= quote= begun=
  local char name escaped answer directive candidate
  # Splits the line into words, and resolves quotes, variables and ~. Nothing in it is run.
  while [[ -n $line ]]; do
    char=${line:0:1} line=${line:1}
    if [[ $char == "$quote" ]]; then quote=
    elif [[ $quote == \' ]]; then word+=$char
    elif [[ $char == \\ && -z $line ]]; then typed=${typed%\\}
    elif [[ $char == \\ && ( -z $quote || $line == [\$\`\"\\]* ) ]]; then word+=${line:0:1} line=${line:1}
    elif [[ $char == \$ && $line =~ ^\{?([A-Za-z_][A-Za-z_0-9]*)\}? ]]; then
      name=${BASH_REMATCH[1]}
      __PROGRAM_escape "${!name-}" '[$"\\]' \\
      line=$escaped${line:${#BASH_REMATCH[0]}}
      continue
    elif [[ -n $quote ]]; then word+=$char
    elif [[ $char == [\'\"] ]]; then quote=$char
    elif [[ $char == \~ && -z $begun && $line == /* ]]; then word=$HOME
    elif [[ $char != [[:space:]] ]]; then word+=$char
    else
      [[ -n $begun ]] && words+=("$word")
      word= begun=
      continue
    fi
    begun=1
  done
  answer=$(COMPLETION_IS_QUOTED=1 "${words[0]}" __complete "${words[@]:1}" "$word" 2>/dev/null) || return
  directive=${answer##*:}
  [[ $word == -*=* ]] && word=${word#*=}
  COMPREPLY=()
  while IFS=$'\t' read -r candidate _; do
    [[ -n $candidate && $candidate == "$word"* ]] || continue
    case $quote in
      \') __PROGRAM_escape "${candidate#"$word"}" "'" "'\\" "'" ;;
      \") __PROGRAM_escape "${candidate#"$word"}" '[$`"\\!]' '"\' '"' ;;
      *) __PROGRAM_escape "${candidate#"$word"}" '[][ !"#$&()*;<>?\\^`{|}~'\'] \\ ;;
    esac
    COMPREPLY+=("$typed$escaped")
  done <<< "${answer%:*}"
  if ((directive & 2)); then compopt -o nospace; fi
  if [[ ${#COMPREPLY[@]} -eq 0 ]] && ! ((directive & 4)); then compopt -o default; fi
}
complete -F __PROGRAM_candidates PROGRAM
)sh";

constexpr std::string_view kZsh = R"(#compdef PROGRAM
_PROGRAM() {
  local -a answer shown given suffix
  local directive line word
  for word in "${(@)words[1,CURRENT-1]}"; do
    # Only plain variables are expanded; nothing in the line is run.
    [[ $word == *[\(\[\`\'\\]* ]] || word=${(e)word}
    given+=("${(Q)${word/#\~\//$HOME/}}")
  done
  word=$compstate[quote]$PREFIX$compstate[quote]
  answer=("${(@f)$(COMPLETION_IS_QUOTED=1 "${given[1]}" __complete "${(@)given[2,-1]}" "${(Q)word}" 2>/dev/null)}")
  (( $#answer )) || return 1
  directive=${answer[-1]#:}
  answer[-1]=()
  for line in "${answer[@]}"; do
    [[ -n $line ]] && shown+=("${${${line//\\/\\\\}//:/\\:}/$'\t'/:}")
  done
  if (( $#shown )); then
    [[ ${words[CURRENT]} == -*=* ]] && compset -P 1 '*='
    (( directive & 2 )) && suffix=(-S '')
    _describe PROGRAM shown "${suffix[@]}"
  elif ! (( directive & 4 )); then
    _files
  fi
}
if [[ ${funcstack[1]} == _PROGRAM ]]; then
  _PROGRAM "$@"
else
  compdef _PROGRAM PROGRAM
fi
)";

constexpr std::string_view kFish = R"(# fish completion for PROGRAM
function __PROGRAM_candidates
  set -l words (commandline -opc)
  set -l word (commandline -ct | string unescape)
  set -l before (string match -r -- '^-[^=]*=' "$word")
  set -lx COMPLETION_IS_QUOTED 1
  set -l answer ($words[1] __complete $words[2..-1] "$word" 2>/dev/null)
  set -l directive $answer[-1]
  set -e answer[-1]
  set -g __PROGRAM_found "$before"$answer
  contains -- "$directive" :4 :6; or set -q answer[1]
end
complete -c PROGRAM -e
complete -c PROGRAM -n __PROGRAM_candidates -f -a '$__PROGRAM_found'
)";

constexpr std::string_view kPowershell = R"(# powershell completion for PROGRAM
Register-ArgumentCompleter -Native -CommandName 'PROGRAM' -ScriptBlock {
  param($word, $command, $position)
  $line = "$command".PadRight($position).Substring(0, $position)
  $words = @($line -split '\s+' | Where-Object { $_ -ne '' })
  $program = $words[0]
  $rest = @($words | Select-Object -Skip 1)
  if ($line -match '\s$') { $rest += '""' }
  $before = if ($rest.Count -gt 0 -and $rest[-1] -match '^(-[^=]*=)') { $Matches[1] } else { '' }
  & $program __complete @rest 2>$null | Where-Object { $_ -and -not $_.StartsWith(':') } | ForEach-Object {
    $text, $tip = $_ -split "`t", 2
    if (-not $tip) { $tip = $text }
    if ($text -match '[^\w/.:=-]') { $text = "'" + ($text -replace '[\u2018-\u201b]', '$0$0') + "'" }
    [System.Management.Automation.CompletionResult]::new("$before$text", $text, 'ParameterValue', $tip)
  }
}
)";

std::string with_program(std::string_view script, std::string_view program) {
  constexpr std::string_view kMark = "PROGRAM";
  std::string out;
  for (;;) {
    const size_t at = script.find(kMark);
    out += script.substr(0, at);
    if (at == std::string_view::npos) return out;
    out += program;
    script.remove_prefix(at + kMark.size());
  }
}

// The flag whose value is being typed: "--name=va", or the word after "--name" or "-n". `typed`: the value so far.
Flag* flag_of_value(const FlagSets& flags, const std::vector<std::string>& words, std::string& typed) {
  const std::string& last = words.back();
  if (last.starts_with("-")) {
    const size_t equals = last.find('=');
    if (equals == std::string::npos) return nullptr;
    typed = last.substr(equals + 1);
    const std::string_view name = std::string_view(last).substr(0, equals);
    return name.starts_with("--") ? find_flag(flags, name.substr(2)) : find_shorthand(flags, name.back());
  }
  if (words.size() < 2) return nullptr;
  const std::string_view before = words[words.size() - 2];
  if (before.size() < 2 || before[0] != '-' || before == "--" || before.find('=') != std::string_view::npos) return nullptr;
  typed = last;
  Flag* flag = before[1] == '-' ? find_flag(flags, before.substr(2)) : find_shorthand(flags, before.back());
  return flag == nullptr || flag->is_boolean ? nullptr : flag;
}

// `global`: flags that the help of each command hides because all take them. They are offered once a letter is typed.
void add_flags(const FlagSets& flags, const FlagSet& global, std::string_view typed, Completions& out) {
  std::vector<Candidate> all;
  for (FlagSet* set : flags) {
    for (const auto& [name, flag] : set->all()) {
      if (flag.hidden && (set != &global || typed.size() <= 2)) continue;
      all.push_back({"--" + name, flag.usage});
      if (flag.shorthand != 0) all.push_back({std::string("-") + flag.shorthand, flag.usage});
    }
  }
  for (Candidate& candidate : all) {
    if (candidate.text.starts_with(typed)) out.candidates.push_back(std::move(candidate));
  }
}

Completions key_candidates(Command& command, const std::string& typed) {
  // cobra's scripts and those of earlier releases expand a candidate, or insert it without quotes.
  const bool is_quoted = std::getenv("COMPLETION_IS_QUOTED") != nullptr;
  Completions out{{}, /*files_too=*/false};
  for (const std::string& key : command.root().complete_key(command, typed)) {
    if (!is_quoted && key.find_first_of("$`;&|<>()!'\"\\") != key.npos) continue;
    out.candidates.push_back({key, ""});
    out.continues |= key.ends_with('/');
  }
  return out;
}

Exit print_completions(const Invocation& invocation, Command& root, bool described) {
  if (invocation.arguments.empty()) return fail(kExitError, "no word to complete");
  const Completions found = complete(root, invocation.arguments);
  for (const Candidate& candidate : found.candidates) {
    invocation.terminal.out << candidate.text;
    if (described && !candidate.description.empty()) invocation.terminal.out << "\t" << candidate.description;
    invocation.terminal.out << "\n";
  }
  const int directive = (found.files_too ? kDefaultDirective : kNoFilesDirective) | (found.continues ? kNoSpaceDirective : 0);
  invocation.terminal.out << ":" << directive << "\n";
  invocation.terminal.err << "Completion ended with directive: "
                          << (found.files_too ? "ShellCompDirectiveDefault" : "ShellCompDirectiveNoFileComp") << "\n";
  return Exit();
}

std::string wrong_arguments(const Command& command, const std::vector<std::string>& arguments) {
  if (arguments.size() != 1) return "accepts 1 arg(s), received " + std::to_string(arguments.size());
  const std::vector<std::string>& valid = command.valid_arguments;
  if (std::find(valid.begin(), valid.end(), arguments[0]) != valid.end()) return {};
  return "invalid argument " + base::flags::quote(arguments[0]) + " for " + base::flags::quote(command.path());
}

}  // namespace

bool takes_key_at(std::string_view use, size_t position) {
  constexpr std::string_view kKeyNames[] = {"key", "prefix", "key or prefix", "range_end", "endkey"};
  size_t required = 0, all = 0;  // arguments before this one
  for (size_t at = use.find_first_of("<["); at != use.npos; at = use.find_first_of("<[", at + 1)) {
    const std::string_view name = use.substr(at + 1, use.find_first_of(">]", at) - at - 1);
    if (name == "options") continue;
    if (std::ranges::count(kKeyNames, name) > 0 && required <= position && position <= all) return true;
    ++all;
    if (use[at] == '<') ++required;
  }
  return position == 0 && use.find("{key ") != use.npos;
}

Completions complete(Command& root, const std::vector<std::string>& words) {
  Completions out;
  if (words.empty()) return out;
  const std::vector<std::string> finished(words.begin(), words.end() - 1);
  const base::Result<Found> found = find_command(root, finished);
  if (!found.ok()) return out;
  Command& command = *found->command;
  const FlagSets flags = command.visible_flags();
  std::string typed;
  const Flag* const flag = flag_of_value(flags, words, typed);
  std::vector<std::string> given = found->arguments, arguments;
  if (flag != nullptr) given.push_back(words.back());
  // A line that is not understood may mean another cluster.
  const bool has_keys = parse_flags(flags, given, arguments).ok() && root.complete_key;
  if (flag != nullptr) {
    if (has_keys && flag->name == "prefix" && !flag->is_boolean) return key_candidates(command, typed);
    for (const std::string& value : flag->values) {
      if (value.starts_with(typed)) out.candidates.push_back({value, ""});
    }
    return out;
  }
  const std::string& last = words.back();
  if (last.starts_with("-")) {
    add_flags(flags, root.handed_down(), last, out);
    out.candidates.push_back({"--help", "help for " + command.name()});
    if (command.flags().find("help") != nullptr || !out.candidates.back().text.starts_with(last)) out.candidates.pop_back();
    std::sort(out.candidates.begin(), out.candidates.end(),
              [](const Candidate& a, const Candidate& b) { return a.text < b.text; });
    out.files_too = false;
    return out;
  }
  const bool is_program = !arguments.empty() && std::ranges::count(given, "--") > 0;  // `watch key -- program`
  if (has_keys && !is_program && takes_key_at(command.use(), arguments.size())) return key_candidates(command, last);
  if (!arguments.empty()) return out;
  for (const auto& child : command.children()) {
    if (!child->hidden && child->name().starts_with(last)) out.candidates.push_back({child->name(), child->brief()});
  }
  for (const std::string& argument : command.valid_arguments) {
    if (argument.starts_with(last)) out.candidates.push_back({argument, ""});
  }
  std::sort(out.candidates.begin(), out.candidates.end(),
            [](const Candidate& a, const Candidate& b) { return a.text < b.text; });
  out.files_too = command.children().empty() && command.valid_arguments.empty();
  return out;
}

std::string completion_script(std::string_view shell, std::string_view program) {
  if (shell == "bash") return with_program(kBash, program);
  if (shell == "zsh") return with_program(kZsh, program);
  if (shell == "fish") return with_program(kFish, program);
  if (shell == "powershell") return with_program(kPowershell, program);
  return {};
}

std::unique_ptr<Command> make_completion_command(std::string_view program) {
  auto command =
      std::make_unique<Command>("completion [bash|zsh|fish|powershell]", "Prints a script for completion in a shell");
  command->details = with_program(R"(Prints a script after which the shell completes commands and flags.

  bash:        source <(PROGRAM completion bash)
               for all sessions: PROGRAM completion bash > /etc/bash_completion.d/PROGRAM
  zsh:         PROGRAM completion zsh > "${fpath[1]}/_PROGRAM"
  fish:        PROGRAM completion fish > ~/.config/fish/completions/PROGRAM.fish
  powershell:  PROGRAM completion powershell | Out-String | Invoke-Expression)",
                                  program);
  command->plain_usage_line = true;
  command->valid_arguments.assign(kShells.begin(), kShells.end());
  command->check_arguments = wrong_arguments;
  command->run = [](const Invocation& invocation) {
    invocation.terminal.out << completion_script(invocation.arguments[0], invocation.command.root().name());
    if (is_mode_typed()) invocation.terminal.out << completion_script(invocation.arguments[0], "etcd");
    return Exit();
  };
  return command;
}

void add_complete_commands(Command& root) {
  for (const bool described : {true, false}) {
    auto command = std::make_unique<Command>(described ? "__complete" : "__completeNoDesc", "");
    command->hidden = true;
    command->takes_all = true;
    command->run = [&root, described](const Invocation& invocation) { return print_completions(invocation, root, described); };
    root.add(std::move(command));
  }
}

}  // namespace cli
