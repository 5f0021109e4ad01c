<?php
// A must-use plugin that only the test image has.

// Tells `pod write blog` which database server takes a write, and when: its start and the time, in Unix milliseconds.
// MariaDB derives both UNIX_TIMESTAMP() and the uptime from the start of the statement, so their difference is constant.
add_action('xmlrpc_call', function () {
    global $wpdb;
    header('X-Write-Stamp: ' . $wpdb->get_var(
        "SELECT CONCAT((UNIX_TIMESTAMP() - CAST(variable_value AS INTEGER)) * 1000, ' ', FLOOR(UNIX_TIMESTAMP(NOW(3)) * 1000))
         FROM information_schema.global_status WHERE variable_name = 'UPTIME'"
    ));
});

// WordPress would count all posts of the category after each post, and so slow down in the course of a story.
wp_defer_term_counting(true);
// The client finds an upload by its name alone.
add_filter('pre_option_uploads_use_yearmonth_folders', '__return_zero');
