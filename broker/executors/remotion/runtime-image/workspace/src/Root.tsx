import { Composition } from 'remotion';
import { Main } from './Main';

export const Root = () => (
  <Composition id="Main" component={Main} durationInFrames={60} fps={30} width={1280} height={720} />
);
