// Package stub stands for all that Kubernetes' cases import of its test framework.
package stub

import (
	"context"
	"fmt"
	"net"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Run gets each case.
var Run func(title, name string, body func(context.Context))

var title string

type Framework struct {
	SkipNamespaceCreation     bool
	NamespacePodSecurityLevel string
	BaseName                  string
	ClientSet                 clients
}

func NewDefaultFramework(name string) *Framework { return &Framework{BaseName: name} }

func (f *Framework) It(name string, _ any, body func(context.Context)) { Run(title, name, body) }

type clients struct{}
type core struct{}
type pods string

func (clients) CoreV1() core            { return core{} }
func (core) Pods(namespace string) pods { return pods(namespace) }

// List finds one pod by "pod=a". x/a has 10.89.0.11, and z/c 10.89.0.33, as in test/support/policies/pod-matrix.ts.
func (namespace pods) List(_ context.Context, options metav1.ListOptions) (*v1.PodList, error) {
	pod := strings.TrimPrefix(options.LabelSelector, "pod=")
	address := fmt.Sprintf("10.89.0.%d%d", namespace[len(namespace)-1]-'x'+1, pod[0]-'a'+1)
	return &v1.PodList{Items: []v1.Pod{{Status: v1.PodStatus{PodIP: address}}}}, nil
}

var TestContext struct{ ClusterDNSDomain string }
var NetworkPolicy, SCTPConnectivity any

const LevelBaseline = ""

func SIGDescribe(all ...any) bool {
	all[len(all)-1].(func())()
	return true
}

func Context(name string, body func()) {
	title = name
	body()
}

func By(_ string, bodies ...func()) {
	for _, body := range bodies {
		body()
	}
}

func ExpectNoError(err error, _ ...any) {
	if err != nil {
		panic(err)
	}
}

func Failf(format string, all ...any)  { panic(fmt.Sprintf(format, all...)) }
func Logf(string, ...any)              {}
func BeforeEach(func())                {}
func DeferCleanup(...any)              {}
func SkipIfNodeOSDistroIs(string)      {}
func NodeOSDistroIs(string) bool       { return false }
func IsIPv6String(address string) bool { return strings.Contains(address, ":") }
func ParseIPSloppy(text string) net.IP { return net.ParseIP(text) }
