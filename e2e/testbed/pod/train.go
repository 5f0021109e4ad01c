package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

// Behaves like examples/training/train.py, with a chain of hashes in place of the weights. It takes ten steps a second, and stops
// pausing between them on SIGUSR1.
func train(directory string, steps int) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGUSR1)
	checkpoint := filepath.Join(directory, "checkpoint")
	done, weights := readCheckpoint(checkpoint)
	pause := 100 * time.Millisecond
	for step := done; step < steps; step++ {
		weights = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, step, weights)))
		fmt.Println(time.Now().UnixMilli(), "step", step)
		var received os.Signal
		select {
		case received = <-signals:
		case <-time.After(pause):
		}
		if received == syscall.SIGTERM || (step+1)%10 == 0 {
			replaceFile(checkpoint, fmt.Sprint(step+1, " ", weights))
		}
		switch received {
		case syscall.SIGTERM:
			os.Exit(128 + int(syscall.SIGTERM))
		case syscall.SIGUSR1:
			pause = 0
		}
	}
	replaceFile(filepath.Join(directory, "result"), weights)
	fmt.Println("result", weights)
}

func readCheckpoint(path string) (done int, weights string) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, ""
	}
	if err == nil {
		_, err = fmt.Sscan(string(content), &done, &weights)
	}
	if err != nil {
		log.Fatal(err)
	}
	return done, weights
}

func replaceFile(path, content string) {
	partial := path + ".partial"
	if err := errors.Join(os.WriteFile(partial, []byte(content), 0o644), os.Rename(partial, path)); err != nil {
		log.Fatal(err)
	}
}
