<?php
// A must-use plugin for a site that takes its name from the Host header.

remove_action('template_redirect', 'redirect_canonical');

// A client chooses that header, so it must not become a link in a mail or the target of a request.
// WP_HTTP_BLOCK_EXTERNAL alone allows requests to the site's own name.
add_filter('pre_wp_mail', '__return_false');
add_filter('pre_http_request', fn () => new WP_Error('http_request_not_executed', 'This site sends no requests.'));
remove_action('publish_post', '_publish_post_hook', 5);
foreach (['wp_version_check', 'wp_update_plugins', 'wp_update_themes'] as $check) {
    remove_action($check, $check);
}

// Widgets would save their settings before install.php has created the tables.
if (wp_installing()) {
    remove_action('init', 'wp_widgets_init', 1);
}
