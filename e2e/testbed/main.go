// Testbed is one program with every component of a Kubernetes control plane. Its first argument chooses the component:
//
//	testbed etcd|kube-apiserver|kube-controller-manager|kube-scheduler|kwok|helm ARGUMENTS...
//	testbed kwok-stages    prints the kwok stages of a fake node and its pods
//	testbed reap           kills process groups when its standard input closes
//
// One binary compiles and links the packages of Kubernetes once instead of six times. Each component runs in a
// process of its own, because their flag sets and feature gates are global and collide within one process.
//
// The build tag installed_NAME leaves a component out. The program of that name beside this binary then runs in its place.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/google/uuid"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	nodefast "sigs.k8s.io/kwok/kustomize/stage/node/fast"
	nodelease "sigs.k8s.io/kwok/kustomize/stage/node/heartbeat-with-lease"
	podfast "sigs.k8s.io/kwok/kustomize/stage/pod/fast"
	kwokconfig "sigs.k8s.io/kwok/pkg/config"
	kwokcmd "sigs.k8s.io/kwok/pkg/kwok/cmd"
	kwoklog "sigs.k8s.io/kwok/pkg/log"
	kwokcel "sigs.k8s.io/kwok/pkg/utils/cel"
)

// components has the compiled components. Each constructs its command only when it runs, because two commands of
// Kubernetes in one process panic.
var components = map[string]func(){
	"kwok":        kwok,
	"kwok-stages": func() { fmt.Println(stages()) },
	"reap":        reap,
}

func main() {
	if len(os.Args) < 2 {
		fail("usage: testbed COMPONENT [ARGUMENTS]")
	}
	os.Args = os.Args[1:]
	if run, isCompiled := components[os.Args[0]]; isCompiled {
		run()
		return
	}
	own, err := os.Executable()
	if err == nil {
		err = syscall.Exec(filepath.Join(filepath.Dir(own), os.Args[0]), os.Args, os.Environ())
	}
	fail("the component %q is neither compiled nor installed: %v", os.Args[0], err)
}

// fillTypeCache registers the types of kwok's expressions before its controllers start. Each stage does that on first
// use, in a global map without a lock, so a kwok that starts with nodes and pods could crash.
func fillTypeCache() {
	for _, self := range []any{(*corev1.Node)(nil), (*corev1.Pod)(nil)} {
		_, err := kwokcel.NewEnvironment(kwokcel.EnvironmentConfig{
			Types:       kwokcel.DefaultTypes,
			Conversions: kwokcel.DefaultConversions,
			Methods:     kwokcel.FuncsToMethods(kwokcel.DefaultFuncs),
			Funcs:       kwokcel.DefaultFuncs,
			Vars:        map[string]any{"self": self},
		})
		if err != nil {
			fail("failed to register the types of kwok: %v", err)
		}
	}
}

// kwok simulates the kubelet of every fake node.
func kwok() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	// The imported components have registered flags of their own, one of them a "version" that is not a boolean.
	pflag.CommandLine = pflag.NewFlagSet("kwok", pflag.ContinueOnError)
	early := pflag.NewFlagSet("kwok", pflag.ContinueOnError)
	early.ParseErrorsAllowlist.UnknownFlags = true
	early.Usage = func() {}
	ctx, logger := kwoklog.InitFlags(ctx, early)
	ctx, err := kwokconfig.InitFlags(ctx, early)
	if err != nil {
		fail("failed to read the kwok configuration: %v", err)
	}
	command := kwokcmd.NewCommand(ctx)
	command.PersistentFlags().AddFlagSet(early)
	keepIdentity()
	fillTypeCache()
	if err := command.ExecuteContext(ctx); err != nil {
		logger.Error("kwok ends", err)
		os.Exit(1)
	}
}

// keepIdentity gives every kwok process the same identity, so that a restarted kwok still holds its node leases.
//
// After kwok has taken over a lease, it lists that node's pods once, and skips them if its cache of leases still names
// the old holder. These pods stay Pending forever. No flag sets the identity, which contains the first UUID of the process.
func keepIdentity() {
	var fixed uuid.UUID
	uuid.SetRand(io.MultiReader(bytes.NewReader(fixed[:]), rand.Reader))
}

// stages returns the state changes of a fake node and its pods. kwok has only those that its configuration lists.
func stages() string {
	documents := []string{
		nodefast.DefaultNodeInit,
		nodelease.DefaultNodeHeartbeatWithLease,
		podfast.DefaultPodReady,
		podfast.DefaultPodComplete,
		podfast.DefaultPodDelete,
	}
	for i, document := range documents {
		documents[i] = strings.TrimSpace(document)
	}
	return strings.Join(documents, "\n---\n")
}

// reap reads process groups from standard input, "+4711" to adopt one and "-4711" to release it. When standard input
// closes, it kills the adopted groups. So the process at the other end can be killed without leaving children behind.
func reap() {
	adopted := map[int]bool{}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		line := lines.Text()
		group, err := strconv.Atoi(strings.TrimLeft(line, "+-"))
		if err != nil || group <= 1 {
			fail("%q is no process group", line)
		}
		if strings.HasPrefix(line, "+") {
			adopted[group] = true
		} else {
			delete(adopted, group)
		}
	}
	for group := range adopted {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
}

func fail(format string, values ...any) {
	fmt.Fprintf(os.Stderr, "testbed: "+format+"\n", values...)
	os.Exit(2)
}
