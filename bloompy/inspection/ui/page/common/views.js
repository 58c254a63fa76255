/* The registry of views. `main.js` lists the members that a view must have. */

/** The views by name. The `view.js` of each view adds its entry. */
const VIEWS = {};

/** Return a parameter of a URL such as "#jobs/job=3", or undefined. Reloading and the browser's Back keep what a view selects there. */
const urlParam = (name) => new URLSearchParams(/\/(.*)/.exec(location.hash)?.[1]).get(name) || undefined;

/** Go to a view with some parameters in the URL. The frame then calls the view's `load`, which reads them with `urlParam`. */
function goToUrl(viewName, params) {
  location.hash = `${viewName}/${new URLSearchParams(params).toString().replaceAll("%2F", "/")}`;
}

/** The members of a view that has no timeline, and no columns to select. */
const NO_TIMELINE_OR_COLUMNS = {
  momentCount: () => 0,
  momentIndex: () => 0,
  goToMoment() {},
  columns: () => [],
  selectedColumn: () => "",
  selectColumn() {},
};
