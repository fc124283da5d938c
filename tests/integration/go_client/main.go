// A control plane in Go, as small as it can be, with stubs that protoc makes of the .proto files.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	storpool "libstorpool/storpool/v1"
)

const usage = `usage: client ADDRESS pages PREFIX      prints how many volumes begin with it
       client ADDRESS create NAME       twice, with one request id
       client ADDRESS follow PREFIX N   ends when it has seen N such volumes come
STORPOOL_TOKEN has its token, STORPOOL_AUTHORITY names the file of the cluster's authority`

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal(usage)
	}
	tls, err := credentials.NewClientTLSFromFile(os.Getenv("STORPOOL_AUTHORITY"), "")
	check(err)
	connection, err := grpc.Dial(os.Args[1], grpc.WithTransportCredentials(tls))
	check(err)
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+os.Getenv("STORPOOL_TOKEN"))
	admin := storpool.NewAdminClient(connection)
	switch name := os.Args[3]; os.Args[2] {
	case "pages":
		pages(ctx, admin, name)
	case "create":
		create(ctx, admin, name)
	case "follow":
		wanted, err := strconv.Atoi(os.Args[4])
		check(err)
		follow(ctx, admin, name, wanted)
	default:
		log.Fatal(usage)
	}
}

func pages(ctx context.Context, admin storpool.AdminClient, prefix string) {
	request := &storpool.VolumeListRequest{
		PageSize: 1000, Filter: &storpool.VolumeFilter{NamePrefix: prefix}}
	names := map[string]bool{}
	for {
		answer, err := admin.VolumeList(ctx, request)
		check(err)
		for _, one := range answer.Volumes {
			names[one.Volume.Name] = true
		}
		if answer.NextPage == "" {
			break
		}
		request.Page = answer.NextPage
	}
	fmt.Println(len(names))
}

func create(ctx context.Context, admin storpool.AdminClient, name string) {
	request := &storpool.VolumeCreateRequest{
		Name: name, TemplateName: "t", SizeBytes: 1 << 30, RequestId: "go-" + name}
	first, err := admin.VolumeCreate(ctx, request)
	check(err)
	again, err := admin.VolumeCreate(ctx, request)
	check(err)
	if first.GlobalId != again.GlobalId {
		log.Fatalf("%s became %s and %s", name, first.GlobalId, again.GlobalId)
	}
	request.RequestId = ""
	if _, err = admin.VolumeCreate(ctx, request); status.Code(err) != codes.AlreadyExists {
		log.Fatalf("a second one of that name: %v", err)
	}
	for _, detail := range status.Convert(err).Details() {
		if named, ok := detail.(*storpool.ApiError); ok {
			fmt.Println(named.Name)
		}
	}
}

func follow(ctx context.Context, admin storpool.AdminClient, prefix string, wanted int) {
	stream, err := admin.Watch(ctx, &storpool.ChangesRequest{
		Kinds: []storpool.ChangesRequest_Kind{storpool.ChangesRequest_VOLUMES}})
	check(err)
	seen := map[string]bool{}
	for first := true; len(seen) < wanted; first = false {
		answer, err := stream.Recv()
		check(err)
		if answer.ListAnew {
			log.Fatal("changes were lost")
		}
		if first {
			fmt.Println("begun")
		}
		for _, change := range answer.Changes {
			if volume := change.GetVolume().GetVolume(); strings.HasPrefix(volume.GetName(), prefix) {
				seen[volume.Name] = true
			}
		}
	}
	fmt.Println(len(seen))
}
