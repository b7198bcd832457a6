// The version and the shape of one kind of the program's data. The messages `welcome` and `members` list them.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>
