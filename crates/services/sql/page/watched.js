/** A value that tells its watchers when it is set. State is kept in these, and drawing watches them. */
export class Watched {
  #value;
  #watchers = new Set();

  constructor(value) {
    this.#value = value;
  }

  get value() {
    return this.#value;
  }

  set value(value) {
    this.#value = value;
    for (const watcher of this.#watchers) watcher(value);
  }

  /** Calls the watcher now, and then whenever the value is set. */
  watch(watcher) {
    this.#watchers.add(watcher);
    watcher(this.#value);
  }
}
