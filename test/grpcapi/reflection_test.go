package grpcapi

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	rpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

func TestReflectionDescribesOnlyTheServedAPIs(t *testing.T) {
	t.Parallel()
	s := startCluster(t).startProxy().connect()
	stream, err := rpb.NewServerReflectionClient(s.conn).ServerReflectionInfo(s.ctx())
	require.NoError(t, err)
	ask := func(req *rpb.ServerReflectionRequest) *rpb.ServerReflectionResponse {
		require.NoError(t, stream.Send(req))
		resp, err := stream.Recv()
		require.NoError(t, err)
		return resp
	}
	symbol := func(name string) *rpb.ServerReflectionResponse {
		return ask(&rpb.ServerReflectionRequest{MessageRequest: &rpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: name}})
	}
	var set descriptorpb.FileDescriptorSet
	services := ask(&rpb.ServerReflectionRequest{MessageRequest: &rpb.ServerReflectionRequest_ListServices{}}).GetListServicesResponse().GetService()
	for _, listed := range services {
		for _, encoded := range symbol(listed.GetName()).GetFileDescriptorResponse().GetFileDescriptorProto() {
			set.File = append(set.File, &descriptorpb.FileDescriptorProto{})
			require.NoError(t, proto.Unmarshal(encoded, set.File[len(set.File)-1]))
		}
	}
	require.Len(t, services, 4, "messaging, health and two versions of reflection")
	files, err := protodesc.NewFiles(&set)
	require.NoError(t, err, "no import is missing")
	for _, listed := range services {
		_, err := files.FindDescriptorByName(protoreflect.FullName(listed.GetName()))
		require.NoError(t, err)
	}

	foreign, err := protoregistry.GlobalFiles.FindDescriptorByName("io.prometheus.client.Metric")
	require.NoError(t, err)
	require.EqualValues(t, codes.NotFound, symbol(string(foreign.FullName())).GetErrorResponse().GetErrorCode())
	byName := &rpb.ServerReflectionRequest_FileByFilename{FileByFilename: foreign.ParentFile().Path()}
	require.EqualValues(t, codes.NotFound, ask(&rpb.ServerReflectionRequest{MessageRequest: byName}).GetErrorResponse().GetErrorCode())
}
