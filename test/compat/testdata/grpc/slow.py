"""A push consumer whose listener runs until a file exists. Arguments: the file, the endpoint. It runs until it is killed."""

import os
import signal
import sys
import time

from rocketmq import ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener, PushConsumer
from rocketmq.v5.util import Misc

# The client would connect a socket to a public host to find its own address.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")


class Listener(MessageListener):
    def consume(self, message: Message) -> ConsumeResult:
        print("listener called")
        while not os.path.exists(sys.argv[1]):
            time.sleep(0.05)
        return ConsumeResult.SUCCESS


config: ClientConfiguration = ClientConfiguration(sys.argv[2], Credentials(), request_timeout=60)
consumer: PushConsumer = PushConsumer(config, "slow-python", Listener(), {"slow": FilterExpression()})
consumer.startup()
signal.pause()
