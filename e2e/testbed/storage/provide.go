// The volumes for claims, and the snapshots for the contents that the snapshot controller creates.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	snapshotsv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

const className = "btrfs"
const lookEvery = 300 * time.Millisecond

type provider struct {
	core      kubernetes.Interface
	snapshots snapshots.Interface
	directory string
}

func provide(kubeconfig, directory string) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		log.Fatal(err)
	}
	config.QPS = -1
	storage := provider{kubernetes.NewForConfigOrDie(config), snapshots.NewForConfigOrDie(config), directory}
	for ctx := context.Background(); ; time.Sleep(lookEvery) {
		if err := errors.Join(storage.serveClaims(ctx), storage.serveContents(ctx)); err != nil {
			log.Print(err)
		}
	}
}

// subvolume creates the subvolume name unless it exists: as a snapshot of source or, without a source, empty.
func (storage provider) subvolume(name, source string) error {
	path := filepath.Join(storage.directory, name)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	arguments := []string{"subvolume", "create", path}
	if source != "" {
		arguments = []string{"subvolume", "snapshot", filepath.Join(storage.directory, source), path}
	}
	if output, err := exec.Command("btrfs", arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

func (storage provider) serveClaims(ctx context.Context) error {
	claims, err := storage.core.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, claim := range claims.Items {
		if class := claim.Spec.StorageClassName; class != nil && *class == className && claim.Spec.VolumeName == "" {
			err = errors.Join(err, storage.provision(ctx, claim))
		}
	}
	return err
}

func (storage provider) provision(ctx context.Context, claim corev1.PersistentVolumeClaim) error {
	name, source := "volume-"+string(claim.UID), ""
	if claim.Spec.DataSource != nil {
		snapshot, err := storage.snapshots.SnapshotV1().VolumeSnapshots(claim.Namespace).Get(ctx, claim.Spec.DataSource.Name, metav1.GetOptions{})
		if err != nil || snapshot.Status == nil || snapshot.Status.BoundVolumeSnapshotContentName == nil {
			return err
		}
		source = *snapshot.Status.BoundVolumeSnapshotContentName
	}
	if err := storage.subvolume(name, source); err != nil {
		return err
	}
	volume := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			StorageClassName:       className,
			Capacity:               claim.Spec.Resources.Requests,
			AccessModes:            claim.Spec.AccessModes,
			ClaimRef:               &corev1.ObjectReference{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: name}},
		},
	}
	if _, err := storage.core.CoreV1().PersistentVolumes().Create(ctx, volume, metav1.CreateOptions{}); !apierrors.IsAlreadyExists(err) {
		return err
	}
	return nil
}

// The subvolumes of deleted contents stay, and go with the file system.
func (storage provider) serveContents(ctx context.Context) error {
	api := storage.snapshots.SnapshotV1().VolumeSnapshotContents()
	contents, err := api.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, content := range contents.Items {
		switch {
		case content.DeletionTimestamp != nil:
			content.Finalizers = nil
			_, err = api.Update(ctx, &content, metav1.UpdateOptions{})
		case content.Status == nil:
			if err := storage.subvolume(content.Name, *content.Spec.Source.VolumeHandle); err != nil {
				return err
			}
			content.Status = &snapshotsv1.VolumeSnapshotContentStatus{
				SnapshotHandle: &content.Name, CreationTime: new(time.Now().UnixNano()), ReadyToUse: new(true),
			}
			_, err = api.UpdateStatus(ctx, &content, metav1.UpdateOptions{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
