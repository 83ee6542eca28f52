package page

import (
	"net/url"
	"strings"
)

// useTokenInAddress appends tokens to the address of a page that is already open.
func useTokenInAddress(b *browser) {
	c := shop().config()
	c.OpenTopology = false
	c.Token = "пароль+100%/0123456789" // The administrator may have written the file.
	b.open(c, "")
	b.Wait("document.querySelector('#login')?.checkVisibility()")
	address := b.Eval("location.href")
	const saysWrong = "document.querySelector('#trouble').textContent === 'This token is wrong.' && document.querySelector('#login').checkVisibility()"
	for _, wrong := range []string{"токен", "ab%", "a%0Ab%00"} {
		b.Navigate(address + "#token=" + url.PathEscape(c.Token))
		b.Wait("document.querySelector('#summary').innerText.includes('17 endpoints') && !document.querySelector('#login').checkVisibility()")
		if got := b.Eval("location.href"); got != address {
			b.T.Errorf("the token stays in %q", got)
		}
		b.Navigate(address + "#token=" + wrong)
		b.Wait(saysWrong)
		b.reload()
		b.Wait(saysWrong)
	}
	b.ignoreConsole("401")
}

// useTokenPrompt types into the prompt without a click, on a phone.
func useTokenPrompt(b *browser) {
	c := shop().config()
	c.OpenTopology = false
	b.Resize(360, 740)
	b.open(c, "")
	b.Wait("document.querySelector('#login')?.checkVisibility()")
	b.Shot("token-360")
	b.has("#login", "sudo sh -c 'cat /var/lib/docker/plugins/*/propagated-mount/page-token'")
	b.fitsWindow()
	b.Call("Input.insertText", map[string]any{"text": "токен"}, nil)
	b.Keys("Enter")
	b.Wait("document.querySelector('#trouble').textContent === 'This token is wrong.'")
	b.Keys(strings.Split(c.Token, "")...) // This replaces the wrong token.
	b.Keys("Enter")
	b.Wait("document.querySelector('#summary').innerText.includes('17 endpoints')")
	b.ignoreConsole("401")
}

func useToken(b *browser) {
	c := shop().config()
	c.OpenTopology = false
	b.open(c, "")
	b.Wait("document.querySelector('#login')?.hidden === false")
	b.Shot("token")
	b.Click("#token")
	b.Keys(strings.Split("wrong", "")...)
	b.Keys("Enter")
	b.Wait("document.querySelector('#trouble').textContent.includes('wrong')")
	b.Eval("document.querySelector('#token').value = ''")
	b.Keys(strings.Split(c.Token, "")...)
	b.Keys("Enter")
	b.Wait("document.querySelector('#summary').textContent.includes('17 endpoints')")
	if got := b.Eval("document.querySelector('#trouble').textContent"); strings.Contains(got, "weft does not answer") {
		b.T.Errorf("after the login: %s", got)
	}
	b.ignoreConsole("401")

	b.open(c, "#token="+c.Token)
	if got := b.Eval("location.hash + document.cookie"); got != "" {
		b.T.Errorf("the token stays in %q", got)
	}
}
