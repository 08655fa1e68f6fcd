"""mosquitto_pub and mosquitto_sub through different nodes.

usage: mosquitto_clients.py ENDPOINTS
ENDPOINTS is JSON; see mqttEndpoints in mqtt_test.go.
"""
import functools
import itertools
import json
import subprocess
import sys
import uuid

import warrentest

TIMEOUT = 30

endpoints = json.loads(sys.argv[1])
nodes = itertools.cycle(endpoints["MQTT"])


def name() -> str:
    return "cli" + uuid.uuid4().hex[:8]


def command(line: str, tls: bool = False) -> list[str]:
    """Completes a command line that starts with pub or sub, for the next node."""
    program, *args = line.split()
    host, port = (endpoints["TLS"] if tls else next(nodes)).rsplit(":", 1)
    if tls:
        host = "localhost"
        args += ["--cafile", endpoints["CA"], "--cert", endpoints["Cert"], "--key", endpoints["Key"]]
    return ["mosquitto_" + program, "-h", host, "-p", port, *args]


def run(line: str, tls: bool = False) -> list[str]:
    done = subprocess.run(command(line, tls), capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0 and not done.stderr, (line, done.stderr)
    return done.stdout.splitlines()


def subscriber(options: str, tls: bool = False) -> subprocess.Popen[str]:
    """Starts mosquitto_sub, and returns when it has subscribed."""
    process = subprocess.Popen(["stdbuf", "-oL", *command(f"sub -d -W {TIMEOUT} -F got:%q:%p {options}", tls)], stdout=subprocess.PIPE, text=True)
    assert any(line.startswith("Subscribed") for line in process.stdout or ()), options
    return process


def received(process: subprocess.Popen[str]) -> list[str]:
    return [line.strip().removeprefix("got:") for line in process.stdout or () if line.startswith("got:")]


def every_qos_with_and_without_tls(version: str) -> None:
    for qos, tls in itertools.product(range(3), (False, True)):
        options = f"{version} -t {name()} -q {qos}"
        process = subscriber(options + " -C 3", tls)
        run(f"pub {options} -m hello --repeat 3", not tls)
        assert (got := received(process)) == [f"{qos}:hello"] * 3, got


def a_session_resumes_through_another_node(version: str) -> None:
    topic, session = name(), f"{version} -c -i {name()} -q 2"
    run(f"sub {session} -t {topic} -E")
    for qos in (1, 2):
        run(f"pub {version} -t {topic} -q {qos} -m offline")
    assert (got := run(f"sub {session} -t {name()} -C 2 -F %q:%p")) == ["1:offline", "2:offline"], got


def a_killed_client_sends_its_will(version: str) -> None:
    topic = name()
    watcher = subscriber(f"{version} -t {topic} -q 1 -C 1")
    subscriber(f"{version} -t {name()} --will-topic {topic} --will-payload killed --will-qos 1 --will-retain").kill()
    assert (got := received(watcher)) == ["1:killed"], got
    assert (got := run(f"sub {version} -t {topic} -C 1")) == ["killed"], got


def retained_messages_match_wildcards(version: str) -> None:
    topic = name()
    for key in "abc":
        run(f"pub {version} -t {topic}/{key} -q 1 -r -m {key}")
    run(f"pub {version} -t {topic}/a -q 1 -r -n")
    assert (got := sorted(run(f"sub {version} -t {topic}/# -C 2 -F %r:%p"))) == ["1:b", "1:c"], got


def a_shared_subscription_waits_for_its_member(version: str) -> None:
    topic, session = name(), f"{version} -c -i {name()} -q 1"
    run(f"sub {session} -t $share/workers/{topic} -E")
    run(f"pub {version} -t {topic} -q 1 -m job")
    assert (got := run(f"sub {session} -t {name()} -C 1")) == ["job"], got


warrentest.run([(f"{case.__name__}_{version}", functools.partial(case, "-V " + version)) for case in (
    every_qos_with_and_without_tls, a_session_resumes_through_another_node, a_killed_client_sends_its_will,
    retained_messages_match_wildcards, a_shared_subscription_waits_for_its_member,
) for version in ("31", "311", "5")], limit=90)
