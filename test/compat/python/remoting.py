"""Uses every kind of send and consumer of the PyPI package rocketmq, which wraps the C++ remoting client.

usage: remoting.py NAMESERVER TOPIC. Prints one line per received message, "CONSUMER BODY", and fails if one does not arrive.
"""
import os
import queue
import sys
import time
import traceback
from typing import Callable

from rocketmq.client import Message, Producer, PullConsumer, PushConsumer, RecvMessage, SendResult, SendStatus
from rocketmq.ffi import MessageModel, dll

NAMESERVER, TOPIC = sys.argv[1:]
PATIENCE_SECONDS = 120
CONSUME_SUCCESS, RECONSUME_LATER = 0, 1
LARGE = "large" * 1000  # the client compresses bodies from 4 KiB on
clients: list[object] = []  # a collected client shuts down, which waits for its timers


def message(body: str, tag: str = "plain") -> Message:
    m = Message(TOPIC)
    m.set_body(body)
    m.set_tags(tag)
    m.set_keys("key")
    m.set_property("origin", "python é")
    return m


def describe(m: RecvMessage) -> str:
    body = m.body.decode()
    if (m.topic, m.keys, m["origin"].decode()) != (TOPIC, b"key", "python é"):
        return f"{body!r} with wrong topic, keys or properties"
    return "large" if body == LARGE else body


def check(result: SendResult) -> None:
    assert result.status == SendStatus.OK, result


def send_all(producer: Producer) -> int:
    """Returns the number of messages."""
    check(producer.send_sync(message("sync")))
    check(producer.send_sync(message("tagged", "chosen")))
    check(producer.send_sync(message(LARGE)))
    check(producer.send_batch([message(f"batch-{i}") for i in range(3)]))
    for i in range(3):
        check(producer.send_orderly(message(f"orderly-{i}"), 1))
    producer.send_oneway(message("oneway"))
    producer.send_oneway_orderly(message("oneway-orderly"), 1)
    delayed = message("delayed")
    delayed.set_delay_time_level(1)
    check(producer.send_sync(delayed))
    results: queue.Queue[SendResult] = queue.Queue()
    pending = message("async")
    producer.send_async(pending, results.put, results.put)
    check(results.get(timeout=PATIENCE_SECONDS))
    return 13


def push(name: str, expression: str = "*", orderly: bool = False, model: MessageModel = MessageModel.CLUSTERING,
         accepts: Callable[[RecvMessage], bool] = lambda _: True) -> "queue.Queue[str]":
    received: queue.Queue[str] = queue.Queue()

    def consume(_: int, handle: int) -> int:
        m = RecvMessage(handle)
        if not accepts(m):
            return RECONSUME_LATER
        received.put(describe(m) + (f" retry {m.reconsume_times}" if m.reconsume_times else ""))
        return CONSUME_SUCCESS

    consumer = PushConsumer(f"{TOPIC}-{name}", orderly, model)
    clients.append(consumer)
    consumer.set_namesrv_addr(NAMESERVER)
    consumer.set_instance_name(name)
    consumer.set_thread_count(1)
    # subscribe() cannot ask for a retry: it raises the callback's exception again, and ctypes then drops the status.
    assert dll.Subscribe(consumer._handle, TOPIC.encode(), expression.encode()) == 0
    consumer._register_callback(consume)
    consumer.start()
    return received


def main() -> None:
    producer = Producer(f"{TOPIC}-producer", timeout=PATIENCE_SECONDS * 1000)
    clients.append(producer)
    producer.set_namesrv_addr(NAMESERVER)
    producer.start()
    count = send_all(producer)

    for name, expected, received in [
        ("push", count, push("push")),
        ("orderly", count, push("orderly", orderly=True)),
        ("tag", 1, push("tag", "chosen")),
        ("retry", 1, push("retry", "chosen", accepts=lambda m: m.reconsume_times == 2)),
    ]:
        for _ in range(expected):
            print(name, received.get(timeout=PATIENCE_SECONDS))

    puller = PullConsumer(f"{TOPIC}-pull")
    clients.append(puller)
    puller.set_namesrv_addr(NAMESERVER)
    puller.start()
    for m in puller.pull(TOPIC):
        print("pull", describe(m))

    # A broadcasting consumer starts at the end of each queue, at a moment that it does not report.
    received = push("broadcast", model=MessageModel.BROADCASTING)
    for _ in range(PATIENCE_SECONDS * 5):
        check(producer.send_sync(message("to-all")))
        try:
            print("broadcast", received.get(timeout=0.2))
            break
        except queue.Empty:
            continue
    print("done")
    time.sleep(PATIENCE_SECONDS)  # the test inspects the running consumers, and then ends this process


if __name__ == "__main__":
    try:
        main()
    except Exception:
        traceback.print_exc()
        os._exit(1)  # the library's threads would keep the interpreter alive
    os._exit(0)
