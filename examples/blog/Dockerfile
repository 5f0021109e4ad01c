# The two images of the chart, as the targets `wordpress` and `mariadb`. The build context is examples/blog/images.
FROM docker.io/library/debian:12-slim AS mariadb
RUN useradd --system --uid 999 mysql \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends mariadb-server-core mariadb-client-core \
    && rm -rf /var/lib/apt/lists/*
COPY start-mariadb.sh /usr/local/bin/
USER 999:999
ENTRYPOINT ["start-mariadb.sh"]

FROM docker.io/library/debian:12-slim AS wordpress
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
       wordpress wordpress-theme-twentytwentyone apache2 libapache2-mod-php php-xml \
    && rm -rf /var/lib/apt/lists/* \
    && ln -s /data/uploads /usr/share/wordpress/wp-content/uploads
COPY apache.conf install.php /etc/blog/
COPY wp-config.php /usr/share/wordpress/
COPY container.php /usr/share/wordpress/wp-content/mu-plugins/
COPY start-wordpress.sh /usr/local/bin/
USER 33:33
ENTRYPOINT ["start-wordpress.sh"]
