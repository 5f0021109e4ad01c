// A CSI driver whose volumes behave like a cloud's disks: any node can use a volume, Kubernetes attaches a ReadWriteOnce volume to one
// node at a time, and the kubelet applies fsGroup. Each volume is a directory that the nodes of one machine share.
//
//	node disks KUBECONFIG DIRECTORY [controller]

package main

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const driverName = "disks.hanse.dev"

// The kubelet finds the driver by this socket, and calls it there.
const driverSocket = "/var/lib/kubelet/plugins_registry/disks.sock"

// A write that has failed is repeated after this time.
const resyncEvery = 5 * time.Second

type disks struct {
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer
	client    kubernetes.Interface
	directory string
}

func serveDisks(kubeconfig, directory string, isController bool) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	config.QPS = -1
	driver := &disks{client: kubernetes.NewForConfigOrDie(config), directory: directory}
	if isController {
		factory := informers.NewSharedInformerFactory(driver.client, resyncEvery)
		onChange(factory.Core().V1().PersistentVolumeClaims().Informer(), driver.provision)
		onChange(factory.Storage().V1().VolumeAttachments().Informer(), driver.attach)
		factory.Start(nil)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(driverSocket), 0o750), os.RemoveAll(driverSocket)); err != nil {
		return err
	}
	listener, err := net.Listen("unix", driverSocket)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	csi.RegisterNodeServer(server, driver)
	registration.RegisterRegistrationServer(server, driver)
	return server.Serve(listener)
}

func onChange[T any](informer cache.SharedIndexInformer, handle func(T) error) {
	call := func(object any) {
		if err := handle(object.(T)); err != nil && !apierrors.IsAlreadyExists(err) {
			log.Print(err)
		}
	}
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: call, UpdateFunc: func(_, object any) { call(object) }}); err != nil {
		log.Fatal(err)
	}
}

// Kubernetes names the provisioner once the claim's first pod has a node. As on a new file system, the root belongs to root.
func (driver *disks) provision(claim *corev1.PersistentVolumeClaim) error {
	if claim.Annotations["volume.kubernetes.io/storage-provisioner"] != driverName || claim.Spec.VolumeName != "" {
		return nil
	}
	name := "pvc-" + string(claim.UID)
	if err := os.MkdirAll(filepath.Join(driver.directory, name), 0o755); err != nil {
		return err
	}
	volume := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			StorageClassName:       *claim.Spec.StorageClassName,
			Capacity:               claim.Spec.Resources.Requests,
			AccessModes:            claim.Spec.AccessModes,
			ClaimRef:               &corev1.ObjectReference{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: name}},
		},
	}
	_, err := driver.client.CoreV1().PersistentVolumes().Create(context.Background(), volume, metav1.CreateOptions{})
	return err
}

// The controller manager asks for a second attachment of a ReadWriteOnce volume only after it has deleted the first.
func (driver *disks) attach(attachment *storagev1.VolumeAttachment) error {
	if attachment.Spec.Attacher != driverName || attachment.Status.Attached {
		return nil
	}
	attached := attachment.DeepCopy()
	attached.Status.Attached = true
	_, err := driver.client.StorageV1().VolumeAttachments().UpdateStatus(context.Background(), attached, metav1.UpdateOptions{})
	return err
}

func (*disks) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: driverName, SupportedVersions: []string{"1.0.0"}}, nil
}

func (*disks) NotifyRegistrationStatus(context.Context, *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	return &registration.RegistrationStatusResponse{}, nil
}

func (*disks) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	name, err := os.Hostname()
	return &csi.NodeGetInfoResponse{NodeId: name}, err
}

func (*disks) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{}, nil
}

func (driver *disks) NodePublishVolume(_ context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := os.MkdirAll(request.TargetPath, 0o750); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, syscall.Mount(filepath.Join(driver.directory, request.VolumeId), request.TargetPath, "", syscall.MS_BIND, "")
}

func (*disks) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	// A repeated publication has mounted the volume again.
	for syscall.Unmount(request.TargetPath, 0) == nil {
	}
	if err := os.Remove(request.TargetPath); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}
