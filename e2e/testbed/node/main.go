// Node has the components that only a cluster with real pods needs. Its first argument chooses the component:
//
//	node kubelet|kube-proxy|coredns|disks ARGUMENTS...
package main

import (
	"context"
	"log"
	"os"

	"github.com/coredns/coredns/coremain"
	_ "github.com/coredns/coredns/plugin/bind"
	_ "github.com/coredns/coredns/plugin/cache"
	_ "github.com/coredns/coredns/plugin/file"
	_ "github.com/coredns/coredns/plugin/kubernetes"
	"k8s.io/component-base/cli"
	proxy "k8s.io/kubernetes/cmd/kube-proxy/app"
	kubelet "k8s.io/kubernetes/cmd/kubelet/app"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: node kubelet|kube-proxy|coredns|disks [ARGUMENTS]")
	}
	os.Args = os.Args[1:]
	switch os.Args[0] {
	case "kubelet":
		os.Exit(cli.Run(kubelet.NewKubeletCommand(context.Background())))
	case "kube-proxy":
		os.Exit(cli.Run(proxy.NewProxyCommand()))
	case "coredns":
		coremain.Run()
	case "disks":
		log.Fatal(serveDisks(os.Args[1], os.Args[2], len(os.Args) > 3))
	default:
		log.Fatalf("unknown component %q", os.Args[0])
	}
}
