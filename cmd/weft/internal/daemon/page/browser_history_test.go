package page

// useHistory uses the browser's buttons Reload, Back and Forward.
func useHistory(b *browser) {
	const showsWorker = "document.querySelector('.clients [aria-pressed=true]')?.checkVisibility()"
	b.Resize(1500, 790)
	b.open(recordingShop().configWithSocket(), "#token="+testToken)
	b.showPicture()
	b.tap("printer")
	b.Click("#view")
	b.Click("#show-connections")
	b.Wait("document.querySelector('#period').innerText")
	b.Click("#recordings button:nth-child(2)")
	b.reload()
	b.Wait("document.querySelector('#period').innerText.includes('The recording has ended.')")

	b.Click("#recordings button")
	b.Click(".clients button[title=worker]")
	b.search("refused")
	b.reload()
	b.Wait(showsWorker)
	b.drawsLines("worker dashed internet ✕ tcp 25 refused")

	b.Eval("history.back()")
	b.Wait("document.querySelector('#endpoints td')?.checkVisibility()")
	b.has("#panel h2", "printer")
	b.hasCount("#endpoints tbody tr", 17)
	b.Eval("history.forward()")
	b.Wait(showsWorker)
	b.drawsLines("worker dashed internet ✕ tcp 25 refused")
}
