package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/settingschange"
	clusteroperation "github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/console/login"
	"github.com/quorate/quorate/internal/console/views"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/audit"
)

const (
	bodyBytesMax = 8 << 20
	// changeTimeout bounds a change. It continues if the visitor leaves, so that it is not left half applied.
	changeTimeout = 50 * time.Second
	// downloadStallMax is how long a download may make no progress.
	downloadStallMax = time.Minute
)

type response[T any] struct{ Body T }

// operation describes the route "METHOD /path".
func operation(pattern, summary string) huma.Operation {
	method, path, _ := strings.Cut(pattern, " ")
	op := huma.Operation{Method: method, Path: path, Summary: summary, OperationID: huma.GenerateOperationID(method, path, response[struct{}]{})}
	if method != http.MethodGet {
		op.MaxBodyBytes, op.BodyReadTimeout, op.Security = bodyBytesMax, changeTimeout, []map[string][]string{{"token": {}}}
	}
	return op
}

// handle serves a method of the visitor's view. Every HTTP method except GET is a change, and is audited.
func handle[I, O any](s *server, pattern, summary string, fn func(*views.View, context.Context, *I) (O, error)) {
	op := operation(pattern, summary)
	huma.Register(s.api, op, func(ctx context.Context, in *I) (*response[O], error) {
		v := visitorOf(ctx)
		if op.Method == http.MethodGet {
			var stale cache.Staleness
			out, err := fn(v.session.View, stale.Track(ctx), in)
			if result, partial := any(&out).(views.Aging); partial && !stale.Since().IsZero() {
				result.SetStale(time.Since(stale.Since()))
			}
			return &response[O]{out}, problem(err)
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeTimeout)
		defer cancel()
		before := v.session.View.Settings(ctx, in)
		out, err := fn(v.session.View, ctx, in)
		v.realm.Changed()
		target := strings.TrimPrefix(v.request.URL.Path, Prefix)
		if named, ok := any(in).(interface{ Subject() string }); ok {
			target = strings.TrimSpace(target + " " + named.Subject())
		}
		e := AuditEntry{User: v.session.User, Action: summary, Target: target}
		if named, ok := any(out).(interface{ Action() string }); ok {
			e.Action = cmp.Or(named.Action(), summary)
		}
		if err == nil { // after a failure, the brokers' logs say what has changed
			e.Old, e.New = audit.Difference(before, v.session.View.Settings(ctx, in))
		}
		s.record(v, e, err)
		return &response[O]{out}, problem(err)
	})
}

// check serves a dry run that needs a request body. It changes nothing, so it is not audited.
func check[I, O any](s *server, pattern, summary string, fn func(*views.View, context.Context, *I) (O, error)) {
	huma.Register(s.api, operation(pattern, summary), func(ctx context.Context, in *I) (*response[O], error) {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		out, err := fn(visitorOf(ctx).session.View, ctx, in)
		return &response[O]{out}, problem(err)
	})
}

// file is the fixed name and type of a download. Neither ever depends on the request or on a message.
type file struct{ name, contentType string }

func download[I any](s *server, pattern, summary string, f file, fn func(*views.View, context.Context, *I) (views.Download, error)) {
	op := operation(pattern, summary)
	op.Responses = map[string]*huma.Response{"200": {Content: map[string]*huma.MediaType{f.contentType: {}}}}
	huma.Register(s.api, op, func(ctx context.Context, in *I) (*huma.StreamResponse, error) {
		v := visitorOf(ctx)
		write, err := fn(v.session.View, ctx, in)
		return &huma.StreamResponse{Body: func(huma.Context) {
			out := &attachment{file: f, w: v.writer}
			err := write(out)
			switch {
			case err == nil:
				out.begin()
			case !out.begun:
				s.writeJSON(v.writer, statusOf(err), "application/problem+json", problem(err))
			default:
				s.logger.Warn("download aborted", "file", f.name, "error", err)
				panic(http.ErrAbortHandler) //nolint:forbidigo // net/http's way to keep a truncated file from looking complete
			}
		}}, problem(err)
	})
}

// attachment sends its headers with the first byte, so that an earlier failure can still be reported.
type attachment struct {
	file

	w     http.ResponseWriter
	begun bool
}

func (a *attachment) begin() {
	a.begun = true
	a.w.Header().Set("Content-Type", a.contentType)
	a.w.Header().Set("Content-Disposition", `attachment; filename="`+a.name+`"`)
}

func (a *attachment) Write(p []byte) (int, error) {
	a.begin()
	if err := http.NewResponseController(a.w).SetWriteDeadline(time.Now().Add(downloadStallMax)); err != nil {
		return 0, err
	}
	return a.w.Write(p)
}

func problem(err error) error {
	if err == nil {
		return nil
	}
	return huma.NewError(statusOf(err), err.Error())
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, views.ErrInvalid), errors.Is(err, admin.ErrInvalidReset), errors.Is(err, settingschange.ErrRefused),
		admin.Is(err, protocol.InvalidParameter, protocol.MessageIllegal):
		return http.StatusBadRequest
	case errors.Is(err, views.ErrCredentials):
		return http.StatusUnauthorized
	case admin.Is(err, protocol.NoPermission):
		return http.StatusForbidden
	case errors.Is(err, admin.ErrNotFound), admin.Is(err, protocol.TopicNotExist, protocol.SubscriptionGroupNotExist):
		return http.StatusNotFound
	case errors.Is(err, views.ErrExists), errors.Is(err, views.ErrUnconfirmed), errors.Is(err, admin.ErrOrderedGroup),
		errors.Is(err, clusteroperation.ErrBusy):
		return http.StatusConflict
	case errors.Is(err, login.ErrThrottled), admin.Is(err, protocol.SystemBusy):
		return http.StatusTooManyRequests
	case admin.Is(err, protocol.RequestCodeNotSupported):
		return http.StatusNotImplemented
	case errors.Is(err, cache.ErrBusy):
		return http.StatusServiceUnavailable
	}
	return http.StatusBadGateway
}
