// A listener judges by a socket's number how many connections there are (net/listener.h), and leaves the highest numbers to
// files. So files have to use those numbers, or they would count as connections too.
#pragma once

namespace io {

// From now on, the files of every RealDisk get descriptors from `lowest` on, while there are any. Any thread.
void place_file_descriptors_from(int lowest);

}  // namespace io
