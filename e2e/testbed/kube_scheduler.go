//go:build !installed_kube_scheduler

package main

import (
	"os"

	"k8s.io/component-base/cli"
	"k8s.io/kubernetes/cmd/kube-scheduler/app"
)

func init() {
	components["kube-scheduler"] = func() { os.Exit(cli.Run(app.NewSchedulerCommand())) }
}
