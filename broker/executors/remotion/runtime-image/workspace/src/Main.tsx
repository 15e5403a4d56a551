import { AbsoluteFill, interpolate, useCurrentFrame } from 'remotion';

export const Main = () => {
  const opacity = interpolate(useCurrentFrame(), [0, 15], [0, 1], { extrapolateRight: 'clamp' });
  return (
    <AbsoluteFill style={{ background: 'white', alignItems: 'center', justifyContent: 'center', fontSize: 96 }}>
      <div style={{ opacity }}>Hello</div>
    </AbsoluteFill>
  );
};
