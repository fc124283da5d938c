package client

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	storpool "libstorpool/storpool/v1"
)

func TestRepeatsOnlyWhatCannotApplyTwice(t *testing.T) {
	broken := status.New(codes.Unavailable, "")
	noLeader, _ := broken.WithDetails(&storpool.ApiError{Unanswered: true, Transient: true})
	lostLeader, _ := broken.WithDetails(&storpool.ApiError{Unanswered: true})
	busy, _ := broken.WithDetails(&storpool.ApiError{Transient: true})
	for name, test := range map[string]struct {
		err               error
		plain, idempotent bool
	}{
		"success":           {nil, false, false},
		"broken connection": {broken.Err(), false, true},
		"no leader":         {noLeader.Err(), true, true},
		"lost leader":       {lostLeader.Err(), false, true},
		"busy":              {busy.Err(), false, false},
	} {
		got := [3]bool{
			mayRepeat("VolumeCreate", &storpool.VolumeCreateRequest{}, test.err, true),
			mayRepeat("VolumeCreate", &storpool.VolumeCreateRequest{RequestId: "1"}, test.err, true),
			mayRepeat("VolumeList", &storpool.VolumeListRequest{}, test.err, true),
		}
		if want := [3]bool{test.plain, test.idempotent, test.idempotent}; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
