// A user of what the Go module of d4d8588 has beyond that of 8d6c3c7: the calls of feature level 5.
// The cluster has the template "t".
//
// Usage: go_api METADATA TOKEN AUTHORITY_FILE ADMIN_TOKEN
package main

import (
	"context"
	"log"
	"os"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"libstorpool/client"
	storpool "libstorpool/storpool/v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func errorName[T any](_ T, err error) string {
	return client.APIError(err).GetName()
}

func expect[T comparable](found, wanted T) {
	if found != wanted {
		log.Panicf("%v, but %v in the release", found, wanted)
	}
}

func dial(ctx context.Context, token string) *client.Client {
	return must(client.Dial(ctx, client.Config{
		Addresses: []string{os.Args[1]}, Token: token, Authority: must(os.ReadFile(os.Args[3]))}))
}

func useProjects(ctx context.Context, admin storpool.AdminClient) {
	create := &storpool.ProjectCreateRequest{Name: "acme", Prefix: "acme-", Adopt: true,
		Settings: &storpool.ProjectSettings{VolumeBytes: proto.Uint64(1 << 20), Templates: []string{"t"}}}
	once := metadata.AppendToOutgoingContext(ctx, "storpool-request-id", "once")
	must(admin.ProjectCreate(once, create))
	must(admin.ProjectCreate(once, create))
	expect(errorName(admin.ProjectCreate(ctx, create)), "objectExists")

	tenant := dial(ctx, must(admin.TokenCreate(ctx, &storpool.TokenCreateRequest{
		Name: "acme", Role: storpool.AccessRole_ACCESS_ROLE_OPERATE, Project: "acme"})).Token)
	defer tenant.Close()
	volume := &storpool.VolumeCreateRequest{Name: "acme-go", SizeBytes: 2 << 20}
	expect(errorName(tenant.VolumeCreate(ctx, volume)), "insufficientResources")
	must(admin.ProjectUpdate(ctx, &storpool.ProjectUpdateRequest{Name: "acme",
		Settings: &storpool.ProjectSettings{VolumeBytes: proto.Uint64(2 << 20)}}))
	must(tenant.VolumeCreate(ctx, volume))
	info := must(tenant.ProjectList(ctx, &storpool.ProjectListRequest{})).Projects[0]
	expect(info.Used.VolumeBytes, info.Project.Quota.VolumeBytes)
	listed := must(admin.VolumeList(ctx, &storpool.VolumeListRequest{
		Filter: &storpool.VolumeFilter{Project: "acme"}})).Volumes
	expect(len(listed), 1)
	expect(listed[0].Volume.Project, "acme")
	expect(errorName(admin.ProjectAssign(ctx, &storpool.ProjectAssignRequest{Project: "acme",
		Object: &storpool.ProjectAssignRequest_Volume{Volume: "nobody"}})), "objectDoesNotExist")
	expect(errorName(admin.ProjectDelete(ctx, &storpool.ProjectDeleteRequest{Name: "acme"})), "busy")
}

func useHosts(ctx context.Context, admin storpool.AdminClient) {
	join := &storpool.JoinTokenCreateRequest{Restricted: true, Project: "acme"}
	expect(must(admin.JoinTokenCreate(ctx, join)).Token != "", true)
	expect(errorName(admin.HostRevoke(ctx, &storpool.HostRevokeRequest{Name: "nobody"})), "objectDoesNotExist")
	site := &storpool.HostUpdateRequest{Name: "nobody", Site: proto.String("east")}
	expect(errorName(admin.HostUpdate(ctx, site)), "objectDoesNotExist")
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	admin := dial(ctx, os.Args[4])
	defer admin.Close()
	useProjects(ctx, admin)
	useHosts(ctx, admin)
}
