package grpc

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/quorate/quorate/test/differential/internal/answers"
)

// textField ends the path of a status text.
const textField = "status.message"

var (
	// exactNumbers are the paths whose numbers must be equal. Other numbers only have to be present.
	exactNumbers = regexp.MustCompile(`^settings\.(backoff_policy|publishing|subscription)|delivery_attempt$|^assignments.*\.id$|broker\.id$`)
	// opaque are the paths whose words clients do not read.
	opaque = regexp.MustCompile(`recall_handle$`)
	// javaNoise is what RocketMQ's exceptions add to a text.
	javaNoise = regexp.MustCompile(`^([a-z]+\.[\w.]+Exception: )+|(?s)\n.*`)
	// repeated shortens the long names that a text quotes.
	repeated = regexp.MustCompile(`x{20,}`)
)

// note records the responses of one case, and the error that ended the RPC.
func (s *session) note(name string, err error, responses ...proto.Message) {
	shape := answers.Shape{}
	if s.form.name != forms[0].name {
		name += " @" + s.form.name
	}
	s.shapes[name] = shape
	if err != nil {
		shape.Add(answers.Code, "gRPC "+status.Code(err).String())
		shape.Add(textField, s.words(strings.TrimPrefix(status.Convert(err).Message(), "process client telemetryCommand failed. ")))
		return
	}
	for _, r := range responses {
		if got := r.(interface{ GetStatus() *pb.Status }).GetStatus(); got != nil {
			shape.Add(answers.Code, got.GetCode().String())
		}
		s.addFields(shape, "", r.ProtoReflect())
	}
}

// words keeps a text's words, without what differs between runs and forms.
func (s *session) words(text string) string {
	text = strings.ReplaceAll(javaNoise.ReplaceAllString(text, ""), s.suffix(), "")
	return answers.Template(repeated.ReplaceAllString(text, "x..."))
}

// addFields adds the fields that a client finds set.
func (s *session) addFields(shape answers.Shape, prefix string, m protoreflect.Message) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		path, v := prefix+string(f.Name()), m.Get(f)
		switch {
		case path == "status.code": // it is the case's code
		case path == "status" && m.Has(f):
			s.addFields(shape, "status.", v.Message())
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				s.addValue(shape, path+"."+key.String(), f.MapValue(), v)
				return true
			})
		case f.IsList() && m.Has(f):
			shape.Add(path, strconv.Itoa(v.List().Len())+" elements")
			for j := range v.List().Len() {
				s.addValue(shape, path+"[]", f, v.List().Get(j))
			}
		case m.Has(f), exactNumbers.MatchString(path) && !f.HasPresence() && !f.IsList():
			s.addValue(shape, path, f, v)
		}
	}
}

func (s *session) addValue(shape answers.Shape, path string, f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch kind := f.Kind(); {
	case kind == protoreflect.MessageKind && strings.HasPrefix(string(f.Message().FullName()), "google.") && exactNumbers.MatchString(path):
		shape.Add(path, v.Message().Interface().(interface{ AsDuration() time.Duration }).AsDuration().String())
	case kind == protoreflect.MessageKind && (strings.HasPrefix(string(f.Message().FullName()), "google.") || f.Name() == "user_agent"):
		shape.Add(path, "object")
	case kind == protoreflect.MessageKind:
		shape.Add(path, "object")
		s.addFields(shape, path+".", v.Message())
	case kind == protoreflect.EnumKind:
		shape.Add(path, string(f.Enum().Values().ByNumber(v.Enum()).Name()))
	case kind == protoreflect.BytesKind:
		shape.Add(path, "bytes")
	case kind == protoreflect.StringKind && v.String() == "":
		shape.Add(path, "empty")
	case kind == protoreflect.StringKind && opaque.MatchString(path):
		shape.Add(path, "text")
	case kind == protoreflect.StringKind:
		shape.Add(path, s.words(v.String()))
	case kind == protoreflect.BoolKind || exactNumbers.MatchString(path):
		shape.Add(path, fmt.Sprint(v.Interface()))
	case f.HasPresence(): // another number is absent whenever it is zero
		shape.Add(path, "integer")
	}
}
