#!/usr/bin/env bash
# The operator's first day, word for word: a broker with no settings at all on the ports
# that everybody knows, a user, and a client from elsewhere. It runs in a network of its
# own, where 192.0.2.1 is this machine's address.
# usage: operator.sh WARREN, in a folder that may be filled
set -u
warren=$1
ip link set lo up && ip addr add 192.0.2.1/32 dev lo || exit 1
mkdir tools
for name in rabbitmqctl rabbitmq-diagnostics rabbitmq-plugins; do ln -s "$warren" "tools/$name"; done
export PATH=$PWD/tools:$PATH
"$warren" server --config none >log 2>&1 &
server=$!
trap 'kill $server 2>/dev/null; wait $server' EXIT
failed=0

check() { # name, pattern, command...
	local name=$1 pattern=$2 out
	shift 2
	if out=$("$@" 2>&1) && grep -q -- "$pattern" <<<"$out"; then
		echo "ok $name"
	else
		failed=1
		echo "FAIL $name: $(tr '\n' ' ' <<<"$out")"
	fi
}

client() { # user, password
	/usr/bin/python3 -B - "$1" "$2" <<'PYTHON'
import sys
import pika

credentials = pika.PlainCredentials(sys.argv[1], sys.argv[2])
connection = pika.BlockingConnection(pika.ConnectionParameters("192.0.2.1", 5672, "/", credentials))
channel = connection.channel()
channel.queue_declare(queue="hello")
channel.basic_publish(exchange="", routing_key="hello", body="Hello World!")
print(channel.basic_get("hello", auto_ack=True)[2].decode())
connection.close()
PYTHON
}

refused() { ! client "$@"; }

api() { # user:password
	/usr/bin/python3 -B - "$1" <<'PYTHON'
import base64
import sys
import urllib.request

request = urllib.request.Request("http://192.0.2.1:15672/api/overview")
request.add_header("Authorization", "Basic " + base64.b64encode(sys.argv[1].encode()).decode())
print(urllib.request.urlopen(request, timeout=120).read().decode())
PYTHON
}

check "await_startup" "" rabbitmqctl await_startup
check "ping" "Ping succeeded" rabbitmq-diagnostics -q ping
check "add_user" 'Adding user "operator"' rabbitmqctl add_user operator secret
check "set_user_tags" "administrator" rabbitmqctl set_user_tags operator administrator
check "set_permissions" "operator" rabbitmqctl set_permissions -p / operator ".*" ".*" ".*"
check "status" "RabbitMQ version" rabbitmqctl status
check "list_queues" "Listing queues for vhost /" rabbitmqctl list_queues
check "rabbitmq-plugins enable rabbitmq_management" "rabbitmq_management" rabbitmq-plugins enable rabbitmq_management
check "the management port" '"cluster_name"' api operator:secret
check "pika from another address" "Hello World!" client operator secret
check "list_queues again" "^hello" rabbitmqctl list_queues
check "guest from another address" "" refused guest guest
check "stop" "Stopping and halting node" rabbitmqctl stop
exit $failed
