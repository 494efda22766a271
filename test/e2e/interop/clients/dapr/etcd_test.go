// Runs Dapr's state store conformance suite on its two etcd components. Dapr's own entry point would compile every other store.
package daprconformance

import (
	"os"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/etcd"
	conformance "github.com/dapr/components-contrib/tests/conformance/state"
	"github.com/dapr/kit/logger"
)

func run(t *testing.T, name string, store state.Store) {
	// As in Dapr's own configuration for these components, whose ETags are numbers.
	operations := []string{"transaction", "etag", "first-write", "ttl", "actorStateStore", "keyslike"}
	config, err := conformance.NewTestConfig(name, operations, map[string]any{"badEtag": "9999999"})
	if err != nil {
		t.Fatal(err)
	}
	properties := map[string]string{"endpoints": os.Getenv("ENDPOINTS"), "keyPrefixPath": name, "tlsEnable": "false"}
	conformance.ConformanceTests(t, properties, store, config)
}

func TestV1(t *testing.T) { run(t, "etcd.v1", etcd.NewEtcdStateStoreV1(logger.NewLogger("test"))) }

func TestV2(t *testing.T) { run(t, "etcd.v2", etcd.NewEtcdStateStoreV2(logger.NewLogger("test"))) }
