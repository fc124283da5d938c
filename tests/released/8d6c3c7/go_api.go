// A user of the Go module of 8d6c3c7. The cluster has the template "t".
//
// Usage: go_api METADATA TOKEN AUTHORITY_FILE
package main

import (
	"context"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"libstorpool/client"
	storpool "libstorpool/storpool/v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T comparable](found, wanted T) {
	if found != wanted {
		log.Panicf("%v, but %v in the release", found, wanted)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	config := client.Config{
		Addresses: []string{os.Args[1]},
		Token:     "wrong",
		Authority: must(os.ReadFile(os.Args[3])),
	}
	_, err := client.Dial(ctx, config)
	expect(status.Code(err), codes.Unauthenticated)
	config.Token = os.Args[2]
	var connection *client.Client = must(client.Dial(ctx, config, grpc.WithUserAgent("released")))
	var admin storpool.AdminClient = connection

	create := &storpool.VolumeCreateRequest{Name: "go", TemplateName: "t", SizeBytes: 1 << 20, RequestId: "once"}
	must(admin.VolumeCreate(ctx, create))
	must(admin.VolumeCreate(ctx, create))
	create.RequestId = ""
	_, err = admin.VolumeCreate(ctx, create)
	expect(status.Code(err), codes.AlreadyExists)
	var described *storpool.ApiError = client.APIError(err)
	expect(described.GetName(), "objectExists")
	expect(described.GetTransient(), false)

	sizes := map[string]uint64{}
	for _, entry := range must(admin.VolumeList(ctx, &storpool.VolumeListRequest{})).Volumes {
		sizes[entry.Volume.Name] = entry.Volume.SizeBytes
	}
	expect(sizes["go"], 1<<20)
	must(0, connection.Close())
}
