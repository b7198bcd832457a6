# An image with phoenix-peer and phoenix-admin. In the top folder of the source tree:
#
#   docker build -f tools/deploy/Dockerfile -t phoenix-peer:1.0 .
FROM debian:12-slim AS build
WORKDIR /src
COPY scripts/install-dependencies scripts/
RUN scripts/install-dependencies
COPY . .
RUN cmake --preset release -DPHOENIX_TESTS=OFF -DPHOENIX_BENCHMARKS=OFF \
    && cmake --build --preset release --target phoenix-peer phoenix-admin \
    && cd build/release/tools \
    && install -D -s -t /programs resp/phoenix-peer admin/phoenix-admin
RUN install -D -m 644 -t /licences cmake/debian/copyright \
    && for library in cli11 flatbuffers fmt tomlplusplus xxhash; do \
        cp /usr/share/doc/lib$library-dev/copyright /licences/copyright.$library || exit; \
    done

FROM debian:12-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        liblz4-1 libsnappy1v5 libssl3 liburing2 libzstd1 zlib1g \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 10001 /var/lib/phoenix
COPY --from=build /programs/ /usr/bin/
COPY --from=build /licences/ /usr/share/doc/phoenix-peer/
USER 10001:10001
WORKDIR /var/lib/phoenix
EXPOSE 6379 7901 9121
ENTRYPOINT ["phoenix-peer"]
