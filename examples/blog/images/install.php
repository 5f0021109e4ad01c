<?php
// Waits for the database, and installs the site unless it has an administrator.

function await_database(): mysqli
{
    $login = array_map(fn ($name) => getenv("WORDPRESS_DB_$name"), ['HOST', 'USER', 'PASSWORD', 'NAME']);
    for ($reported = ''; ; usleep(500_000)) {
        try {
            $connection = mysqli_init();
            $connection->options(MYSQLI_OPT_CONNECT_TIMEOUT, 2);
            @$connection->real_connect(...$login);
            return $connection;
        } catch (mysqli_sql_exception $error) {
            if ($reported !== $error->getMessage()) {
                $reported = $error->getMessage();
                error_log("waiting for the database: $reported");
            }
        }
    }
}

function is_installed(mysqli $connection): bool
{
    return $connection->query("SHOW TABLES LIKE 'wp_usermeta'")->num_rows
        && $connection->query("SELECT 1 FROM wp_usermeta WHERE meta_key = 'wp_user_level' AND meta_value = '10'")->num_rows;
}

$connection = await_database();
// Replicas start at the same time. The lock ends with the connection.
if (!$connection->query("SELECT GET_LOCK('install', 600)")->fetch_column()) {
    throw new RuntimeException('another replica has not finished the installation within ten minutes');
}
if (is_installed($connection)) {
    exit;
}

define('WP_INSTALLING', true);
// Without this, WordPress refuses the tables of an interrupted installation.
define('WP_REPAIRING', true);
// WordPress exits with 0 after an error, and Apache would then offer the installation to any visitor.
register_shutdown_function(fn () => exit(is_installed($connection) ? 0 : 1));
require '/usr/share/wordpress/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install(getenv('WORDPRESS_TITLE'), 'admin', getenv('WORDPRESS_EMAIL'), false, '', wp_slash(getenv('WORDPRESS_PASSWORD')));
error_log('the site is installed');
