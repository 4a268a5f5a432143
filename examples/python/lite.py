"""Sends to two lite topics of "chat", and receives only the one to which it subscribes."""

import os
import sys
import threading

from rocketmq import ClientConfiguration, ConsumeResult, Credentials, LitePushConsumer, Message, MessageListener, Producer
from rocketmq.v5.util import Misc

# The client finds its own address by connecting a socket to a public host. It uses the address only as a label.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")

endpoint = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:8081"
config = ClientConfiguration(endpoint, Credentials(os.getenv("ACCESS_KEY"), os.getenv("SECRET_KEY")))
done = threading.Event()


class Listener(MessageListener):
    def consume(self, message):
        print("received", message.lite_topic, message.body.decode())
        if message.body == b"bye":
            done.set()
        return ConsumeResult.SUCCESS


consumer = LitePushConsumer(config, "agents", "chat", Listener())
producer = Producer(config, ("chat",))
consumer.startup()
producer.startup()
try:
    consumer.subscribe_lite("ann")
    consumer.subscribe_lite_all()  # Version 5.1.2 sends the name above letter by letter, and repairs that only after 30 seconds.
    for session, text in [("ann", "hello"), ("bob", "unheard"), ("ann", "bye")]:
        message = Message()
        message.topic, message.lite_topic, message.body = "chat", session, text.encode()
        producer.send(message)
    done.wait()
finally:
    producer.shutdown()
    consumer.shutdown()
