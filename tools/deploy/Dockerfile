# An image with a daemon and phoenix-admin. In the top folder of the source tree:
#
#   docker build -f tools/deploy/Dockerfile -t phoenix-peer:1.0 .
#   docker build -f tools/deploy/Dockerfile -t catalog:1.0 --build-arg PROGRAM=catalog .
#
# PROGRAM is phoenix-peer, or a daemon in examples/. For one that is built elsewhere, see docs/operating/kubernetes.md.
ARG PROGRAM=phoenix-peer
# This image is Debian 13 with g++ 16. Debian's CMake is too old.
FROM gcc:16 AS build
RUN apt-get update && apt-get install --yes --no-install-recommends pipx && pipx install --global 'cmake>=4.4'
WORKDIR /src
COPY scripts/install-dependencies scripts/
RUN scripts/install-dependencies
COPY . .
ARG PROGRAM
RUN if [ $PROGRAM = phoenix-peer ]; then target=$PROGRAM folder=tools/resp; \
    else target=example_$PROGRAM folder=examples; fi \
    && cmake --preset release -DPHOENIX_TESTS=OFF -DPHOENIX_BENCHMARKS=OFF \
        -DCMAKE_EXE_LINKER_FLAGS=-static-libstdc++ \
    && cmake --build --preset release --target $target phoenix-admin \
    && cd build/release \
    && install -D -s -t /programs $folder/$PROGRAM tools/admin/phoenix-admin
RUN install -D -m 644 -t /licences cmake/debian/copyright \
    && for library in cli11 flatbuffers fmt tomlplusplus xxhash; do \
        cp /usr/share/doc/lib$library-dev/copyright /licences/copyright.$library || exit; \
    done

FROM debian:13-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        liblz4-1 libsnappy1v5 libssl3 liburing2 libzstd1 zlib1g \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 10001 /var/lib/phoenix
COPY --from=build /programs/ /usr/bin/
ARG PROGRAM
COPY --from=build /licences/ /usr/share/doc/$PROGRAM/
# The manifests call the daemon by this name, whichever it is.
RUN test -x /usr/bin/$PROGRAM && ln -s $PROGRAM /usr/bin/phoenix-daemon
USER 10001:10001
WORKDIR /var/lib/phoenix
EXPOSE 7901 9121
ENTRYPOINT ["phoenix-daemon"]
