#include <phoenix/net/error.hpp>

#include <boost/test/unit_test.hpp>

#include <cerrno>
#include <ios>
#include <string>
#include <system_error>

BOOST_AUTO_TEST_SUITE(error_test)

namespace {

using namespace phoenix::net;

constexpr errc library_conditions[] = {
    errc::canceled,          errc::timed_out,      errc::closed,           errc::end_of_stream,
    errc::host_not_found,    errc::resolve_failed, errc::invalid_endpoint, errc::invalid_options,
    errc::resolve_try_again, errc::queue_full,     errc::loop_after_fork,  errc::wrong_thread,
    errc::not_supported,     errc::no_thread,
};

bool contains(const std::string& text, const std::string& part) {
    return text.contains(part);
}

} // namespace

BOOST_AUTO_TEST_CASE(the_category_is_a_single_object_with_a_name) {
    BOOST_TEST(std::string(category().name()) == "phoenix.net");
    BOOST_TEST(&category() == &make_error(EPIPE).category());
    BOOST_TEST(&category() == &make_error_code(errc::closed).category());
}

BOOST_AUTO_TEST_CASE(an_errno_keeps_its_number_and_equals_the_portable_condition) {
    const std::error_code refused = make_error(ECONNREFUSED);
    BOOST_TEST(refused.value() == ECONNREFUSED);
    BOOST_TEST((refused == std::errc::connection_refused));
    BOOST_TEST((refused != std::errc::connection_reset));
    BOOST_TEST((refused != errc::closed));
    // EDOM is not in the table of messages in net/src/error.cpp, but make_error(EDOM) must still match its std::errc.
    BOOST_TEST((make_error(EDOM) == std::errc::argument_out_of_domain));
}

BOOST_AUTO_TEST_CASE(zero_is_success) {
    BOOST_TEST(!make_error(0));
    BOOST_TEST((make_error(0) == std::error_code{}));
}

BOOST_AUTO_TEST_CASE(library_errors_equal_the_matching_portable_conditions) {
    BOOST_TEST((make_error_code(errc::canceled) == std::errc::operation_canceled));
    BOOST_TEST((make_error_code(errc::timed_out) == std::errc::timed_out));
    BOOST_TEST((make_error_code(errc::closed) == std::errc::bad_file_descriptor));
    BOOST_TEST((make_error_code(errc::invalid_endpoint) == std::errc::invalid_argument));
    BOOST_TEST((make_error_code(errc::invalid_options) == std::errc::invalid_argument));
    BOOST_TEST((make_error_code(errc::queue_full) == std::errc::no_buffer_space));
    BOOST_TEST((make_error_code(errc::not_supported) == std::errc::not_supported));
    BOOST_TEST((make_error_code(errc::no_thread) == std::errc::resource_unavailable_try_again));
}

BOOST_AUTO_TEST_CASE(library_errors_convert_to_error_codes) {
    const std::error_code code = errc::end_of_stream;
    BOOST_TEST((code == errc::end_of_stream));
    BOOST_TEST((code != errc::closed));
    BOOST_TEST((code != std::errc::io_error));
}

BOOST_AUTO_TEST_CASE(library_errors_have_messages_and_numbers_above_every_errno) {
    for (const errc e : library_conditions) {
        const std::error_code code = e;
        BOOST_TEST(code.value() >= 10000);
        BOOST_TEST(!code.message().empty());
        BOOST_TEST(!contains(code.message(), "Unknown error"));
    }
}

BOOST_AUTO_TEST_CASE(messages_suggest_a_remedy) {
    BOOST_TEST(contains(make_error(EMFILE).message(), "RLIMIT_NOFILE"));
    BOOST_TEST(contains(make_error(ENFILE).message(), "fs.file-max"));
    BOOST_TEST(contains(make_error(ENOMEM).message(), "RLIMIT_MEMLOCK"));
    BOOST_TEST(contains(make_error(ECONNREFUSED).message(), "start the server"));
    BOOST_TEST(contains(make_error(EADDRINUSE).message(), "choose another"));
    BOOST_TEST(contains(make_error(ENETUNREACH).message(), "routes"));
}

BOOST_AUTO_TEST_CASE(errnos_without_a_library_message_have_the_message_of_the_system) {
    BOOST_TEST(make_error(EXDEV).message() == std::generic_category().message(EXDEV));
}

BOOST_AUTO_TEST_CASE(every_errno_and_unknown_number_has_a_message) {
    for (int value = 1; value < 200; ++value) {
        BOOST_TEST(!make_error(value).message().empty());
    }
    BOOST_TEST(!make_error(9999).message().empty());
    BOOST_TEST(!make_error(1'000'000).message().empty());
}

BOOST_AUTO_TEST_CASE(an_immediate_retry_is_advised_after_interruptions) {
    for (const int value : {EINTR, ECONNABORTED}) {
        BOOST_TEST((retry_advice(make_error(value)) == retry::now), "errno " << value);
    }
}

BOOST_AUTO_TEST_CASE(a_later_retry_is_advised_after_temporary_errors) {
    for (const int value : {EAGAIN, ECONNREFUSED, ECONNRESET, EPIPE, ETIMEDOUT, EHOSTUNREACH, ENETUNREACH,
                            ENETDOWN, EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL}) {
        BOOST_TEST((retry_advice(make_error(value)) == retry::later), "errno " << value);
    }
    for (const errc e : {errc::timed_out, errc::resolve_try_again, errc::queue_full, errc::end_of_stream}) {
        BOOST_TEST((retry_advice(e) == retry::later), make_error_code(e).message());
    }
}

BOOST_AUTO_TEST_CASE(retrying_is_not_advised_after_permanent_errors_cancellations_or_success) {
    for (const int value : {EADDRINUSE, EACCES, EBADF, EINVAL, ENOTSOCK, EDOM, EAFNOSUPPORT}) {
        BOOST_TEST((retry_advice(make_error(value)) == retry::never), "errno " << value);
    }
    for (const errc e :
         {errc::canceled, errc::closed, errc::host_not_found, errc::resolve_failed, errc::invalid_endpoint,
          errc::invalid_options, errc::loop_after_fork, errc::wrong_thread, errc::not_supported}) {
        BOOST_TEST((retry_advice(e) == retry::never), make_error_code(e).message());
    }
    BOOST_TEST((retry_advice({}) == retry::never));
}

BOOST_AUTO_TEST_CASE(retry_advice_covers_codes_of_other_categories) {
    BOOST_TEST((retry_advice({ECONNRESET, std::system_category()}) == retry::later));
    BOOST_TEST((retry_advice(std::make_error_code(std::errc::interrupted)) == retry::now));
    BOOST_TEST((retry_advice(std::make_error_code(std::io_errc::stream)) == retry::never));
}

BOOST_AUTO_TEST_CASE(cancellations_are_recognized_in_all_categories) {
    BOOST_TEST(is_canceled(errc::canceled));
    BOOST_TEST(is_canceled(make_error(ECANCELED)));
    BOOST_TEST(is_canceled({ECANCELED, std::system_category()})); // asio::error::operation_aborted
    BOOST_TEST(!is_canceled(errc::timed_out));
    BOOST_TEST(!is_canceled({}));
}

BOOST_AUTO_TEST_CASE(thrown_errors_contain_the_code_and_the_operation) {
    const auto check = [](const std::system_error& e) {
        return e.code() == errc::closed && contains(e.what(), "read from peer") &&
               contains(e.what(), make_error_code(errc::closed).message());
    };
    BOOST_CHECK_EXCEPTION(throw_error(errc::closed, "read from peer"), std::system_error, check);
    BOOST_CHECK_EXCEPTION(throw_error(errc::closed, std::string("read from peer")), std::system_error, check);
}

BOOST_AUTO_TEST_SUITE_END()
