<?php
// A page that shows a value from the session of its visitor. ?set=VALUE sets it, &seconds=N is the session's
// lifetime, and ?end ends the session.
set_error_handler(function ($severity, $message) {
    http_response_code(500);
    exit($message);
});
ini_set('session.gc_maxlifetime', $_GET['seconds'] ?? '3600');
session_start();
if (isset($_GET['set'])) {
    $_SESSION['value'] = $_GET['set'];
}
$value = $_SESSION['value'] ?? null;
if (isset($_GET['end'])) {
    session_destroy();
} else {
    session_write_close();
}
echo json_encode($value);
