// Published messages. They travel in *packets*, each from one publishing process to one subscribing process.
#pragma once

#include <phoenix/codec/detail/generated/pubsub.hpp>
