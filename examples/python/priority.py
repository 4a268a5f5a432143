"""Sends three jobs to the priority topic "jobs", and receives the most urgent first."""

import os
import sys

from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer
from rocketmq.v5.util import Misc

# The client finds its own address by connecting a socket to a public host. It uses the address only as a label.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")

endpoint = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:8081"
config = ClientConfiguration(endpoint, Credentials(os.getenv("ACCESS_KEY"), os.getenv("SECRET_KEY")))

producer = Producer(config, ("jobs",))
producer.startup()
try:
    for priority in (1, 3, 2):
        job = Message()
        job.topic, job.priority, job.body = "jobs", priority, f"job-{priority}".encode()
        producer.send(job)
finally:
    producer.shutdown()

consumer = SimpleConsumer(config, "workers", {"jobs": FilterExpression()})
consumer.startup()
try:
    left = 3
    while left:
        for job in consumer.receive(1, 30) or []:
            print("received", job.body.decode())
            consumer.ack(job)
            left -= 1
finally:
    consumer.shutdown()
