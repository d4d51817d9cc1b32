FROM node:26-slim

# The tarball comes from "npm pack --pack-destination examples/deploy/docker".
COPY viewstamp-*.tgz /tmp/viewstamp.tgz
RUN npm install --global /tmp/viewstamp.tgz \
    && npm cache clean --force \
    && install -d -o node -g node -m 0700 /var/lib/viewstamp

# Kubernetes can verify runAsNonRoot only for a numeric user. 1000 is "node".
USER 1000:1000
ENV VIEWSTAMP_DATA=/var/lib/viewstamp/data \
    VIEWSTAMP_LISTEN=ws://0.0.0.0:7001
VOLUME /var/lib/viewstamp
EXPOSE 7001

HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
    CMD ["viewstamp", "health", "--cluster", "ws://127.0.0.1:7001"]
ENTRYPOINT ["viewstamp"]
CMD ["serve"]
