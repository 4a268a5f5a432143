#!/bin/sh
# Prints a version that deb and rpm accept and that grows with each commit: 1.2.0 at the tag v1.2.0, and
# 1.2.0+COMMITTIME.gHASH after it. A pre-release tag such as v1.2.0-rc1 becomes 1.2.0~rc1, which sorts before 1.2.0.
set -eu
tag=$(git describe --tags --match 'v[0-9]*' --abbrev=0 2>/dev/null) || tag=v0.0.0
suffix=
if ! git describe --tags --match "$tag" --exact-match >/dev/null 2>&1; then
	suffix=$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=+%cd.g%h 2>/dev/null) || suffix=
fi
echo "${tag#v}$suffix" | tr - '~'
