package client

import (
	"context"
	"regexp"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const retryPause = 100 * time.Millisecond

var readOnlyMethod = regexp.MustCompile(`(List|Status|Info|Describe|Changes|Read|Report|Buckets|Disks|Level|WhatIf|DryRun)$`)

// retry repeats the calls that a metadata failover interrupted.
func retry(ctx context.Context, method string, request, answer any, connection *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	for {
		err := invoke(ctx, method, request, answer, connection, options...)
		if !mayRepeat(method, request, err, waitsForReady(options)) {
			return err
		}
		select {
		case <-ctx.Done():
			return status.Errorf(status.FromContextError(ctx.Err()).Code(), "%v; last error: %v", ctx.Err(), err)
		case <-time.After(retryPause):
		}
	}
}

func mayRepeat(method string, request any, err error, reconnect bool) bool {
	identified, ok := request.(interface{ GetRequestId() string })
	idempotent := ok && identified.GetRequestId() != "" || readOnlyMethod.MatchString(method)
	if described := APIError(err); described != nil {
		// Transient means that there was no leader, so nothing was done.
		return described.Unanswered && (described.Transient || idempotent)
	}
	return status.Code(err) == codes.Unavailable && idempotent && reconnect
}

func waitsForReady(options []grpc.CallOption) (waits bool) {
	for _, option := range options {
		if last, ok := option.(grpc.FailFastCallOption); ok {
			waits = !last.FailFast
		}
	}
	return waits
}
