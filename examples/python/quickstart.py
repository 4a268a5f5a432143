"""Sends a message to the topic "greetings" with RocketMQ 5's gRPC client, then receives and acknowledges it."""

import os
import sys

from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer
from rocketmq.v5.util import Misc

# The client finds its own address by connecting a socket to a public host. It uses the address only as a label.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")

TOPIC = "greetings"
endpoint = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:8081"
config = ClientConfiguration(endpoint, Credentials(os.getenv("ACCESS_KEY"), os.getenv("SECRET_KEY")))

producer = Producer(config, (TOPIC,))
producer.startup()
try:
    greeting = Message()
    greeting.topic = TOPIC
    greeting.body = b"hello from python"
    receipt = producer.send(greeting)
    print("sent", receipt.message_id)
finally:
    producer.shutdown()

consumer = SimpleConsumer(config, "greeter-python", {TOPIC: FilterExpression()})
consumer.startup()
try:
    done = False
    while not done:
        # A message that is not acknowledged within 30 seconds is delivered again.
        for message in consumer.receive(16, 30) or []:
            print("received", message.body.decode())
            consumer.ack(message)
            done = done or message.message_id == receipt.message_id
finally:
    consumer.shutdown()
