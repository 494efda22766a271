#include "base/text/utf16.h"
#include "cli/line_reader.h"

#include <editline/readline.h>
#include <langinfo.h>
#include <locale.h>
#include <unistd.h>

#include <iostream>
#include <istream>
#include <memory>

namespace cli {
namespace {

struct Free {
  void operator()(char* text) const { std::free(text); }
};

const char* const kTooLong = "the input is longer than 64 MiB";
const char* const kUnreadable = "cannot read the input";
constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";  // in UTF-8, where editors on Windows put it nevertheless

// While it lives the C library, and with it libedit, knows the terminal's characters: it drops others from what is typed.
class TerminalCharacters {
 public:
  TerminalCharacters() : own_(::newlocale(LC_CTYPE_MASK, "", nullptr)) {
    // Nobody has said which they are: UTF-8, as nearly everywhere.
    const bool unknown = own_ == nullptr || std::string_view(::nl_langinfo_l(CODESET, own_)) == "ANSI_X3.4-1968";
    if (const locale_t utf8 = unknown ? ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr) : nullptr; utf8 != nullptr) {
      if (own_ != nullptr) ::freelocale(own_);
      own_ = utf8;
    }
    if (own_ != nullptr) before_ = ::uselocale(own_);
  }
  ~TerminalCharacters() {
    if (own_ == nullptr) return;
    ::uselocale(before_);
    ::freelocale(own_);
  }
  TerminalCharacters(const TerminalCharacters&) = delete;
  TerminalCharacters& operator=(const TerminalCharacters&) = delete;

 private:
  locale_t own_, before_ = nullptr;
};

}  // namespace

bool get_line(std::istream& in, std::string& line) {
  line.clear();
  for (char piece[4096];;) {
    in.getline(piece, sizeof piece);
    const bool has_line_end = in.good();
    line.append(piece, static_cast<size_t>(in.gcount()) - (has_line_end ? 1 : 0));
    while (line.starts_with(kByteOrderMark)) line.erase(0, kByteOrderMark.size());
    if (line.size() > kInputBytesMax) in.setstate(std::ios::badbit);
    if (in.bad()) return false;
    if (has_line_end || in.eof() || in.gcount() == 0) return has_line_end || !line.empty();
    in.clear();  // The piece was full.
  }
}

base::Result<std::string> read_all(std::istream& in) {
  std::string all;
  char piece[1 << 16];
  while (in.read(piece, sizeof piece) || in.gcount() > 0) {
    all.append(piece, static_cast<size_t>(in.gcount()));
    if (all.size() > kInputBytesMax) return base::Status(base::Code::kOutOfRange, kTooLong);
  }
  if (in.bad()) return base::Status(base::Code::kDataLoss, kUnreadable);
  return all;
}

bool read_line(Terminal& terminal, std::string& line) {
  const bool typed = &terminal.in == &std::cin && ::isatty(STDIN_FILENO) == 1 && ::isatty(STDOUT_FILENO) == 1;
  if (!typed) {
    const bool read = get_line(terminal.in, line);
    if (terminal.in.bad()) {
      terminal.err << "Error: " << (line.size() == kInputBytesMax ? kTooLong : kUnreadable) << "\n" << std::flush;
    }
    const bool foreign = read && base::is_utf16(line);
    if (foreign) terminal.err << "Error: the input is UTF-16 and must be UTF-8\n" << std::flush;
    return read && !foreign && !terminal.in.eof();
  }
  const TerminalCharacters known;
  ::rl_bind_key('\t', ::rl_insert);  // It may be part of a value that is pasted.
  const std::unique_ptr<char, Free> text(::readline(""));
  if (text == nullptr) return false;
  line = text.get();
  if (!line.empty()) ::add_history(line.c_str());
  return true;
}

void give_terminal_back() { ::rl_deprep_terminal(); }

}  // namespace cli
