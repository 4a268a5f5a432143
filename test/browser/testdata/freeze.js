// Between freeze() and thaw() the page gets no responses and its long timers do not fire, so no refresh replaces an element
// that a test is using.
(() => {
  let thawed = Promise.resolve();
  window.freeze = () => {
    thawed = new Promise((resolve) => (window.thaw = () => (resolve(), true)));
    return true;
  };
  const { json } = Response.prototype;
  Response.prototype.json = function () {
    return json.call(this).finally(() => thawed);
  };
  const schedule = setTimeout;
  window.setTimeout = (fn, delay, ...args) =>
    schedule(delay >= 1000 ? () => thawed.then(() => fn(...args)) : fn, delay, ...args);
})();
