/** Keeps the deprecated exports of earlier releases. See docs/reference/compatibility.md. */

/** @deprecated Read the tasks of an executor from `BrokerClient.watchRegistry()`. */
export const TASKS = ['reelbolt.video.compile.v1', 'reelbolt.video.analyze.extract.v1'] as const;
