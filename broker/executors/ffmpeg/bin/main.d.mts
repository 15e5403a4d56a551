export { TASKS } from '../dist/deprecated.js';
export * from '../dist/main.js';
