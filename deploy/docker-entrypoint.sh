#!/bin/sh
# Accepts the commands of RocketMQ's image (`sh mqbroker ...`, `nameserver`, `broker`, `controller`, NODE_ROLE) and any
# other program, such as `quorate try`. The default is `standalone`.
set -eu
role=${NODE_ROLE:-standalone}
case ${1:-} in
nameserver | namesrv | broker | controller | proxy | standalone)
	role=$1
	shift
	;;
'' | -*) ;;
*) exec "$@" ;;
esac

case $role in
nameserver) role=namesrv ;;
standalone)
	# QUORATE_HOST is the address at which clients reach the published ports.
	set -- --data "$HOME/store" --host 0.0.0.0 --set metricsPromExporterHost=0.0.0.0 \
		--set "brokerIP1=${QUORATE_HOST:-127.0.0.1}" --set "brokerIP2=${QUORATE_HOST:-127.0.0.1}" "$@"
	;;
esac
exec quorate "$role" "$@"
