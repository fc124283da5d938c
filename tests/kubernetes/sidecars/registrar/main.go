// Stands in for node-driver-registrar, which is not published as a Go module. It takes the same
// flags, asks the driver for its name, and offers it to kubelet's plugin watcher.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

type registrar struct {
	registration.UnimplementedRegistrationServer
	info *registration.PluginInfo
}

func (r registrar) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return r.info, nil
}

// Exits if kubelet refuses the driver, so that the container's restart repeats the registration.
func (r registrar) NotifyRegistrationStatus(_ context.Context, status *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	if !status.PluginRegistered {
		log.Fatal("registration failed: ", status.Error)
	}
	log.Print("registered")
	return &registration.RegistrationStatusResponse{}, nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	address := flag.String("csi-address", "", "the driver's socket in this container")
	endpoint := flag.String("kubelet-registration-path", "", "the driver's socket on the host")
	flag.Parse()
	driver := must(grpc.NewClient("unix:"+*address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	name := must(csi.NewIdentityClient(driver).GetPluginInfo(context.Background(),
		&csi.GetPluginInfoRequest{}, grpc.WaitForReady(true))).Name
	socket := "/registration/" + name + "-reg.sock"
	os.Remove(socket)
	server := grpc.NewServer()
	registration.RegisterRegistrationServer(server, registrar{info: &registration.PluginInfo{
		Type: registration.CSIPlugin, Name: name, Endpoint: *endpoint, SupportedVersions: []string{"1.0.0"}}})
	log.Fatal(server.Serve(must(net.Listen("unix", socket))))
}
