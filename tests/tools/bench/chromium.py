"""Controls a headless Chromium through two pipes, with the Chrome DevTools Protocol."""

import base64
import json
import os
import re
import subprocess
import tempfile
import time

FLAGS = ("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--hide-scrollbars", "--remote-debugging-pipe")


class Chromium:
    """A browser with one page. `complaints` lists script errors, console messages, and requests for anything other
    than the page itself."""

    def __init__(self, program):
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        reads, self.commands = os.pipe()
        self.answers, writes = os.pipe()
        # The browser reads commands from descriptor 3, and writes answers to descriptor 4.
        attach = f'exec 3<&{reads} 4>&{writes}; exec "$0" "$@"'
        alone = ("--no-sandbox",) if os.geteuid() == 0 else ()
        self.process = subprocess.Popen(
            ["bash", "-c", attach, program, *FLAGS, *alone, f"--user-data-dir={self.profile.name}", "about:blank"],
            pass_fds=(reads, writes), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(reads)
        os.close(writes)
        self.received, self.number, self.session = b"", 0, None
        self.complaints, self.loaded, self.page = [], False, "about:blank"
        pages, deadline = [], time.monotonic() + 30
        while not pages and time.monotonic() < deadline:  # the browser may answer before it has opened its first page
            time.sleep(0.01)
            pages = [each for each in self("Target.getTargets")["targetInfos"] if each["type"] == "page"]
        self.session = self("Target.attachToTarget", targetId=pages[0]["targetId"], flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log", "Network"):
            self(f"{domain}.enable")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self.commands)  # the browser exits once it cannot receive commands
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        os.close(self.answers)
        self.profile.cleanup()

    def __call__(self, method, **parameters):
        """Sends a command. Returns its result."""
        self.number += 1
        command = {"id": self.number, "method": method, "params": parameters}
        if self.session:
            command["sessionId"] = self.session
        os.write(self.commands, json.dumps(command).encode() + b"\0")
        while True:
            message = self.next_message()
            if message.get("id") == self.number:
                if "error" in message:
                    raise RuntimeError(f"{method}: {message['error']['message']}")
                return message["result"]

    def next_message(self):
        while b"\0" not in self.received:
            data = os.read(self.answers, 1 << 16)
            if not data:
                raise RuntimeError("Chromium has exited")
            self.received += data
        text, self.received = self.received.split(b"\0", 1)
        message = json.loads(text)
        self.note(message.get("method"), message.get("params"))
        return message

    def note(self, event, about):
        if event == "Page.loadEventFired":
            self.loaded = True
        elif event == "Runtime.exceptionThrown":
            details = about["exceptionDetails"]
            self.complaints.append(details.get("exception", {}).get("description", details["text"]))
        elif event == "Runtime.consoleAPICalled":
            self.complaints.append(f"console: {about['args']}")
        elif event == "Log.entryAdded":
            self.complaints.append(about["entry"]["text"])
        elif event == "Network.requestWillBeSent":
            url = about["request"]["url"]
            if not url.startswith((self.page, "data:", "blob:")):
                self.complaints.append(f"request: {url}")

    def resize(self, width, height=900, scale=1):
        """Changes the size of the window, and waits until the page is drawn again."""
        self("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale,
             mobile=width < 600)
        self.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

    def show(self, page):
        """Opens a file (a Path) or a URL, and waits until it is loaded."""
        self.complaints, self.loaded = [], False
        self.page = page if isinstance(page, str) else page.resolve().as_uri()
        self("Page.navigate", url=self.page)
        while not self.loaded:
            self.next_message()

    def evaluate(self, script):
        """Returns the value of an expression, which may be a promise."""
        result = self("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in result:
            raise RuntimeError(result["exceptionDetails"]["exception"]["description"])
        return result["result"].get("value")

    def press(self, key):
        for kind in ("rawKeyDown", "keyUp"):
            self("Input.dispatchKeyEvent", type=kind, key=key, code=key)

    def picture(self, path, scheme="light"):
        """Saves a picture of the whole page."""
        self("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        path.write_bytes(base64.b64decode(self("Page.captureScreenshot", captureBeyondViewport=True)["data"]))

    def count_sheets(self, path=None):
        """Prints the page to an A4 PDF, and returns the number of sheets. Saves the PDF if `path` is given."""
        printed = self("Page.printToPDF", preferCSSPageSize=True, paperWidth=8.27, paperHeight=11.69)
        paper = base64.b64decode(printed["data"])
        if path:
            path.write_bytes(paper)
        return len(re.findall(rb"/Type\s*/Page\b", paper))
