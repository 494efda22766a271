// Logs in as root and keeps each endpoint busy until standard input ends: with one client for each endpoint, and one for all.
// It prints a line of JSON for each failure, and at the end for the number of successes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var successes atomic.Int64

func report(endpoints string, began time.Time, what string, err error) {
	if err == nil {
		successes.Add(1)
		return
	}
	line, _ := json.Marshal(map[string]any{"endpoints": endpoints, "began": float64(began.UnixMilli()) / 1000,
		"ended": float64(time.Now().UnixMilli()) / 1000, "what": what, "error": err.Error()})
	fmt.Println(string(line))
}

func run(running context.Context, endpoints string) {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(endpoints, ","), Username: "root", Password: "root",
		DialTimeout: 20 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	key := "load/" + endpoints
	lease, err := client.Grant(running, 30)
	if err != nil {
		panic(err)
	}
	renewals, err := client.KeepAlive(running, lease.ID)
	if err != nil {
		panic(err)
	}
	ended := func(what string) {
		if running.Err() == nil {
			report(endpoints, time.Now(), what, io.EOF)
		}
	}
	go func() {
		for range renewals {
		}
		ended("keep-alive")
	}()
	go func() {
		for range client.Watch(running, key) {
		}
		ended("watch")
	}()
	for running.Err() == nil {
		limited, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		began := time.Now()
		_, err := client.Put(limited, key, "v", clientv3.WithLease(lease.ID))
		report(endpoints, began, "put", err)
		began = time.Now()
		_, err = client.Get(limited, key)
		report(endpoints, began, "get", err)
		cancel()
	}
}

func main() {
	running, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for _, endpoints := range append(strings.Split(os.Args[1], ","), os.Args[1]) {
		clients.Add(1)
		go func() {
			defer clients.Done()
			run(running, endpoints)
		}()
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	stop()
	clients.Wait()
	fmt.Printf("{\"successes\": %d}\n", successes.Load())
}
