"""Receives the lite topic "bob" of "chat" with a lite simple consumer, and rejects its first delivery."""

import os
import sys
import time

from rocketmq import ClientConfiguration, Credentials, LiteSimpleConsumer
from rocketmq.v5.exception import LiteSubscriptionQuotaExceededException
from rocketmq.v5.util import Misc

# The client finds its own address by connecting a socket to a public host. It uses the address only as a label.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")

endpoint = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:8081"
config = ClientConfiguration(endpoint, Credentials(os.getenv("ACCESS_KEY"), os.getenv("SECRET_KEY")))

consumer = LiteSimpleConsumer("chat", config, "agents", await_duration=1)
consumer.startup()
try:
    while True:
        try:
            consumer.subscribe_lite("bob")
            break
        except LiteSubscriptionQuotaExceededException:  # startup may return before the client has applied the quota in its settings
            time.sleep(0.01)
    consumer.subscribe_lite_all()  # see examples/python/lite.py
    done = False
    while not done:
        for message in consumer.receive(16, 30) or []:
            print("received", message.lite_topic, message.body.decode(), message.delivery_attempt)
            if done := message.delivery_attempt > 1:
                consumer.ack(message)
            else:
                consumer.change_invisible_duration(message, 1)
finally:
    consumer.shutdown()
