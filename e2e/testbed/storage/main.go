// Storage is a CSI driver for one node, on Btrfs, whose snapshots are atomic. It also does the jobs of the sidecars that provision
// volumes and take snapshots. The snapshot controller of Kubernetes runs beside it.
//
//	storage KUBECONFIG DIRECTORY
package main

import (
	"context"
	"log"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const driverName = "btrfs.hanse.dev"

// The kubelet finds the driver by this socket, and calls it there.
const socket = "/var/lib/kubelet/plugins_registry/btrfs.sock"

type driver struct {
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer
	// Each volume and each snapshot is a subvolume in this directory.
	directory string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: storage KUBECONFIG DIRECTORY")
	}
	node := &driver{directory: os.Args[2]}
	go provide(os.Args[1], node.directory)
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	csi.RegisterNodeServer(server, node)
	registration.RegisterRegistrationServer(server, node)
	log.Fatal(server.Serve(listener))
}

func (*driver) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: driverName, SupportedVersions: []string{"1.0.0"}}, nil
}

func (*driver) NotifyRegistrationStatus(context.Context, *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	return &registration.RegistrationStatusResponse{}, nil
}

func (*driver) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	name, err := os.Hostname()
	return &csi.NodeGetInfoResponse{NodeId: name}, err
}

func (*driver) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{}, nil
}

func (node *driver) NodePublishVolume(_ context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := os.MkdirAll(request.TargetPath, 0o750); err != nil {
		return nil, err
	}
	err := syscall.Mount(filepath.Join(node.directory, request.VolumeId), request.TargetPath, "", syscall.MS_BIND, "")
	if err == nil && request.Readonly {
		err = syscall.Mount("", request.TargetPath, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
	}
	return &csi.NodePublishVolumeResponse{}, err
}

func (*driver) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	// A repeated publication has mounted the volume again.
	for syscall.Unmount(request.TargetPath, 0) == nil {
	}
	if err := os.Remove(request.TargetPath); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}
