//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const reverseProxyGuide = "../docs/guides/reverse-proxy.md"

// webAppImage builds a stand-in for nginx from busybox, because no registry is reachable. Its page /cgi-bin/client
// shows the header X-Forwarded-For.
const webAppImage = `mkdir -p image/bin image/cgi-bin; cd image
	cp /bin/busybox bin
	for program in sh httpd ping wget; do ln bin/busybox bin/$program; done
	echo '<title>` + welcomePage + `</title>' >index.html
	printf '%s\n' '#!/bin/sh' 'printf "Content-Type: text/plain\r\n\r\nclient=$HTTP_X_FORWARDED_FOR;"' >cgi-bin/client
	chmod +x cgi-bin/client
	tar -c . | docker import -c 'CMD trap exit TERM; httpd -f & wait' -c 'EXPOSE 80' - nginx`

// guideProxy describes the image that the test builds around a real proxy.
type guideProxy struct{ name, image, entrypoint string }

var (
	caddyProxy   = guideProxy{"caddy", "caddy:2", `["/caddy","run","--config","/etc/caddy/Caddyfile"]`}
	traefikProxy = guideProxy{"traefik", "traefik:v3", `["/traefik","--global.checknewversion=false","--global.sendanonymoususage=false"]`}
)

// TestReverseProxyGuideCommandsWork follows the guide once with each proxy. Neither contacts a server: both sign their
// own certificates, and Traefik's image turns off its check for updates.
func TestReverseProxyGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to a reverse proxy")
	for _, proxy := range []guideProxy{caddyProxy, traefikProxy} {
		t.Run(proxy.name, func(t *testing.T) {
			e := newWebAppHost(t)
			e.LAN.DHCPHost(t)
			m := groupMember{composeProjectOn(t, e, "projects"), t}
			m.followsReverseProxyGuide(proxy)
			m.types("docker compose -f proxy/compose.yaml down -v; docker compose -f blog/compose.yaml down")
			e.Must(t, "network", "rm", "proxy", "lan")
			e.CheckClean(t)
		})
	}
}

// followsReverseProxyGuide types the guide's blocks on a host that has the image nginx.
func (m groupMember) followsReverseProxyGuide(proxy guideProxy) {
	t, e := m.t, m.e
	t.Helper()
	e.Must(t, "import", "-c", "ENTRYPOINT "+proxy.entrypoint, "-c", "ENV XDG_DATA_HOME=/data", programArchive(t, proxy.name), proxy.image)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(e.Docker("logs", "--tail", "20", "proxy"))
		}
	})
	r := &pageReader{t: t, blocks: commandBlocks(t, reverseProxyGuide)}

	m.types(r.next("weft network create proxy"))
	app := r.next("image: nginx")
	m.write(t, "blog/compose.yaml", app)
	startApp := r.next("blog/compose.yaml up")
	m.types(startApp)

	m.write(t, "proxy/Caddyfile", r.next("tls internal"))
	files := map[string]string{}
	files["caddy"] = r.next("image: caddy")
	files["traefik"] = strings.Replace(r.next("image: traefik"), "/var/run/docker.sock", e.Socket(), 1)
	m.write(t, "proxy/compose.yaml", files[proxy.name])
	m.types(r.next("proxy/compose.yaml up"))
	wantAppBehindProxy(t, e, strings.ReplaceAll(r.next("curl"), "192.168.1.10", lanAddressOf(e)))
	r.wantText(m.types("sudo weft ps"), "443->443")
	wantNoWarningOfDoctor(t, e)

	m.types(toTestLAN(r.next("--lan")))
	beforePorts, _, _ := strings.Cut(files[proxy.name], "    ports:")
	m.write(t, "proxy/compose.yaml", beforePorts+toTestLAN(r.next("ipv4_address")))
	m.types(r.next("proxy/compose.yaml up"))
	request := toTestLAN(r.next("curl"))
	r.wantNoBlockLeft()
	wantAppBehindProxy(t, e, request)
	wantNoWarningOfDoctor(t, e)
	for row := range strings.Lines(m.types("sudo weft ps")) {
		if strings.HasPrefix(row, "proxy ") && strings.Contains(row, "->") {
			t.Errorf("the proxy still has ports of the host: %s", row)
		}
	}

	if proxy.name == "traefik" {
		m.write(t, "blog/compose.yaml", strings.Replace(app, "traefik.http.services.", "# ", 1))
		m.types(startApp)
		r.wantText(m.types("sudo weft doctor || true"), "loadbalancer.server.port=80")
		awaitCurlOutput(t, e.LAN.Client, request, "404 page not found")
	}
}

// wantAppBehindProxy checks the guide's request, the client's address that the app sees, and the redirect to HTTPS.
func wantAppBehindProxy(t *testing.T, e *harness.Engine, request string) {
	t.Helper()
	page := strings.TrimPrefix(harness.CodeBlock(t, reverseProxyGuide, "<title>"), "text\n")
	awaitCurlOutput(t, e.Machine, request, page)
	awaitCurlOutput(t, e.LAN.Client, request, page)
	awaitCurlOutput(t, e.LAN.Client, strings.TrimSpace(request)+"/cgi-bin/client", "client="+harness.Client4+";")
	plainHTTP := strings.NewReplacer(":443:", ":80:", "https:", "--include http:").Replace(request)
	awaitCurlOutput(t, e.LAN.Client, plainHTTP, "Location: https://blog.home.arpa/")
}

func awaitCurlOutput(t *testing.T, from *harness.Machine, request, want string) {
	t.Helper()
	args := append(strings.Fields(request), "--noproxy", "*", "--max-time", "10")
	waittest.For(t, from.Name+" gets a reply to "+request, func() error {
		out, err := harness.Output(from.InNet(args...))
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("want %q in:\n%s", want, out)
		}
		return err
	})
}
