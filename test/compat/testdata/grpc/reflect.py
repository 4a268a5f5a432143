"""Calls QueryRoute at an endpoint with nothing but the types that server reflection describes."""

import sys

import grpc
from google.protobuf import descriptor_pool, json_format, message_factory
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase


def main(endpoint: str) -> None:
    with grpc.insecure_channel(endpoint, [("grpc.enable_http_proxy", 0)]) as channel:
        database = ProtoReflectionDescriptorDatabase(channel)
        print(*database.get_services())
        service = descriptor_pool.DescriptorPool(database).FindServiceByName("apache.rocketmq.v2.MessagingService")
        method = service.FindMethodByName("QueryRoute")
        request, response = (message_factory.GetMessageClass(kind) for kind in (method.input_type, method.output_type))
        call = channel.unary_unary(f"/{service.full_name}/{method.name}", request.SerializeToString, response.FromString)
        route = call(request(topic={"name": "reflected"}), metadata=[("x-mq-client-id", "reflection")], timeout=60)
        print(json_format.MessageToJson(route))


main(sys.argv[1])
