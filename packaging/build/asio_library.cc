// The part of Asio that is not templates. With ASIO_SEPARATE_COMPILATION it is compiled here, once, and not in every unit.
#include <asio/impl/src.hpp>
#include <asio/ssl/impl/src.hpp>
